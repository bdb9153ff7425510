//! An ordered map that remembers its last hit. One call looks the same thread and process up some dozen times.

use std::cell::Cell;
use std::ops::Index;

pub(super) struct Table<K, V> {
    /// Sorted, and apart from the large values, so that a search reads little memory.
    keys: Vec<K>,
    values: Vec<V>,
    /// Only a guess, so no change has to correct it.
    last_hit: Cell<usize>,
}

impl<K: Ord, V> Table<K, V> {
    pub(super) const fn new() -> Self {
        Self { keys: Vec::new(), values: Vec::new(), last_hit: Cell::new(0) }
    }

    pub(super) fn push(&mut self, key: K, value: V) {
        assert!(self.keys.last() < Some(&key), "keys count up");
        self.keys.push(key);
        self.values.push(value);
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        let place = self.place(key)?;
        self.keys.remove(place);
        Some(self.values.remove(place))
    }

    #[inline]
    pub(super) fn get(&self, key: &K) -> Option<&V> {
        self.values.get(self.place(key)?)
    }

    #[inline]
    pub(super) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let place = self.place(key)?;
        self.values.get_mut(place)
    }

    #[inline]
    pub(super) fn contains_key(&self, key: &K) -> bool {
        self.place(key).is_some()
    }

    pub(super) const fn len(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.keys.iter().zip(&self.values)
    }

    pub(super) fn values(&self) -> std::slice::Iter<'_, V> {
        self.values.iter()
    }

    #[inline]
    fn place(&self, key: &K) -> Option<usize> {
        if self.keys.get(self.last_hit.get()) != Some(key) {
            self.last_hit.set(self.keys.binary_search(key).ok()?);
        }
        Some(self.last_hit.get())
    }
}

impl<K: Ord, V> Index<&K> for Table<K, V> {
    type Output = V;

    #[inline]
    fn index(&self, key: &K) -> &V {
        self.get(key).expect("an id is used only until its owner is removed")
    }
}
