//! A thread-local `Arc` that an allocator or a destructor may read at any time.
//!
//! A slot has no destructor, so its thread must empty it. Reading it neither allocates nor counts references, because each
//! reading of a clock does that. The reader may replace the value, which a `RefCell` would refuse.

use std::cell::Cell;
use std::mem::ManuallyDrop;
use std::sync::Arc;

pub(super) struct Slot<T: ?Sized> {
    /// From [`Arc::as_ptr`]. Either `owner` has that `Arc`, or the [`Loan`] of a call of `with` that has not returned.
    pointer: Cell<Option<*const T>>,
    /// It never has another value than `pointer`.
    owner: ManuallyDrop<Cell<Option<Arc<T>>>>,
}

impl<T: ?Sized> Slot<T> {
    pub(super) const fn new() -> Self {
        Self { pointer: Cell::new(None), owner: ManuallyDrop::new(Cell::new(None)) }
    }

    #[inline]
    pub(super) fn is_set(&self) -> bool {
        self.pointer.get().is_some()
    }

    pub(super) fn cloned(&self) -> Option<Arc<T>> {
        let pointer = self.pointer.get()?;
        // SAFETY: the pointer is that of an `Arc` which the slot or a loan holds.
        unsafe {
            Arc::increment_strong_count(pointer);
            Some(Arc::from_raw(pointer))
        }
    }

    pub(super) fn replace(&self, value: Option<Arc<T>>) -> Option<Arc<T>> {
        let before = self.owner.take().or_else(|| self.cloned());
        self.pointer.set(value.as_ref().map(Arc::as_ptr));
        self.owner.set(value);
        before
    }

    /// Acts on the value, if there is one. The value outlives `act`, even if `act` replaces it.
    #[inline]
    pub(super) fn with<R>(&self, act: impl FnOnce(&T) -> R) -> Option<R> {
        let pointer = self.pointer.get()?;
        let _loan = Loan { slot: self, owner: self.owner.take() };
        // SAFETY: this loan has the `Arc`, or else the loan of an enclosing call has it. `act` can reach neither.
        Some(act(unsafe { &*pointer }))
    }
}

/// Holds the `Arc` of a slot while its value is in use, and returns it unless the slot has another value by then.
struct Loan<'a, T: ?Sized> {
    slot: &'a Slot<T>,
    owner: Option<Arc<T>>,
}

impl<T: ?Sized> Drop for Loan<'_, T> {
    #[inline]
    fn drop(&mut self) {
        if let (Some(owner), Some(pointer)) = (&self.owner, self.slot.pointer.get())
            && std::ptr::addr_eq(Arc::as_ptr(owner), pointer)
        {
            self.slot.owner.set(self.owner.take());
        }
    }
}
