//! Hashes of a value that keep its content apart from the orders of its collections.

use std::any::type_name;
use std::collections::HashMap;
use std::fmt::Error;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use serde::ser::{self, Serialize, Serializer};

pub(super) struct Digest {
    /// No order changes this.
    pub(super) content: u64,
    /// The order of each sequence and map in the value, unless its type is known to have none.
    pub(super) orders: HashMap<Place, u64>,
}

/// The way to a collection. A step into a collection names the element by its content, so that no order changes the way.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Place(u64);

impl Digest {
    pub(super) fn of(value: &(impl Serialize + ?Sized)) -> Result<Self, Error> {
        value.serialize(Digester)
    }
}

struct Digester;

/// A value that is being taken apart.
struct Parts {
    shape: Shape,
    contents: Vec<u64>,
    orders: HashMap<Place, u64>,
    /// How many earlier parts with collections had each content.
    repeats: HashMap<u64, usize>,
    /// That of a map, between its key and its value.
    entry: Option<Box<Self>>,
}

#[derive(Clone, Copy)]
enum Shape {
    /// A tuple, a struct or the variant with this name.
    Fields(&'static str),
    Ordered,
    Unordered,
}

impl Shape {
    /// The name of a type is only a hint. A collection that it does not reveal keeps its order, which loses nothing.
    fn of_collection<T>() -> Self {
        let path = type_name::<T>().split('<').next().unwrap_or_default();
        let has_no_order = ["::HashMap", "::HashSet", "::BinaryHeap"].iter().any(|name| path.ends_with(name));
        if has_no_order { Self::Unordered } else { Self::Ordered }
    }
}

impl Parts {
    fn new(shape: Shape) -> Self {
        Self { shape, contents: Vec::new(), orders: HashMap::new(), repeats: HashMap::new(), entry: None }
    }

    fn digest(shape: Shape, all: impl IntoIterator<Item: Serialize>) -> Result<Digest, Error> {
        let mut parts = Self::new(shape);
        all.into_iter().try_for_each(|part| parts.add(&part))?;
        Ok(parts.finish())
    }

    fn add(&mut self, part: &(impl Serialize + ?Sized)) -> Result<(), Error> {
        Digest::of(part).map(|part| self.push(part))
    }

    fn push(&mut self, Digest { content, orders }: Digest) {
        self.contents.push(content);
        if !orders.is_empty() {
            let repeat = *self.repeats.entry(content).and_modify(|count| *count += 1).or_default();
            self.orders.extend(
                orders.into_iter().map(|(place, order)| (Place(hash((content, repeat, place))), order)),
            );
        }
    }

    fn finish(self) -> Digest {
        let Self { shape, mut contents, mut orders, .. } = self;
        match shape {
            Shape::Fields(variant) => return Digest { content: hash((variant, contents)), orders },
            Shape::Ordered => orders.extend([(Place(0), hash(&contents))]),
            Shape::Unordered => {}
        }
        contents.sort_unstable();
        Digest { content: hash(contents), orders }
    }
}

/// Methods of [`Serializer`] for values without parts, each with what is hashed.
macro_rules! plain {
    ($($method:ident($($argument:tt: $type:ty),*) => $hashed:expr;)*) => {$(
        fn $method(self, $($argument: $type),*) -> Result<Digest, Error> {
            Ok(Digest { content: hash($hashed), orders: HashMap::new() })
        }
    )*};
}

/// Those for values with parts, each with its shape.
macro_rules! compound {
    ($($state:ident = $method:ident($($argument:tt: $type:ty),*) => $shape:expr;)*) => {$(
        type $state = Parts;

        fn $method(self, $($argument: $type),*) -> Result<Parts, Error> {
            Ok(Parts::new($shape))
        }
    )*};
}

type Name = &'static str;

impl Serializer for Digester {
    type Ok = Digest;
    type Error = Error;

    plain! {
        serialize_bool(value: bool) => ("bool", value);
        serialize_i8(value: i8) => i128::from(value);
        serialize_i16(value: i16) => i128::from(value);
        serialize_i32(value: i32) => i128::from(value);
        serialize_i64(value: i64) => i128::from(value);
        serialize_i128(value: i128) => value;
        serialize_u8(value: u8) => i128::from(value);
        serialize_u16(value: u16) => i128::from(value);
        serialize_u32(value: u32) => i128::from(value);
        serialize_u64(value: u64) => i128::from(value);
        serialize_u128(value: u128) => value;
        serialize_f32(value: f32) => ("float", value.to_bits());
        serialize_f64(value: f64) => ("float", value.to_bits());
        serialize_char(value: char) => ("char", value);
        serialize_str(value: &str) => ("text", value);
        serialize_bytes(value: &[u8]) => ("bytes", value);
        serialize_none() => "none";
        serialize_unit() => "unit";
        serialize_unit_struct(_: Name) => "unit";
        serialize_unit_variant(_: Name, _: u32, variant: Name) => ("text", variant);
    }

    compound! {
        SerializeSeq = serialize_seq(_: Option<usize>) => Shape::Ordered;
        SerializeMap = serialize_map(_: Option<usize>) => Shape::Ordered;
        SerializeTuple = serialize_tuple(_: usize) => Shape::Fields("");
        SerializeTupleStruct = serialize_tuple_struct(_: Name, _: usize) => Shape::Fields("");
        SerializeStruct = serialize_struct(_: Name, _: usize) => Shape::Fields("");
        SerializeTupleVariant = serialize_tuple_variant(_: Name, _: u32, variant: Name, _: usize) => Shape::Fields(variant);
        SerializeStructVariant = serialize_struct_variant(_: Name, _: u32, variant: Name, _: usize) => Shape::Fields(variant);
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<Digest, Error> {
        Digest::of(value)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Result<Digest, Error> {
        Digest::of(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: Name,
        _: u32,
        variant: Name,
        value: &T,
    ) -> Result<Digest, Error> {
        Parts::digest(Shape::Fields(variant), [value])
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, elements: I) -> Result<Digest, Error> {
        Parts::digest(Shape::of_collection::<I>(), elements)
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(
        self,
        entries: I,
    ) -> Result<Digest, Error> {
        Parts::digest(Shape::of_collection::<I>(), entries)
    }

    /// As in CBOR.
    fn is_human_readable(&self) -> bool {
        false
    }
}

/// The traits that take one part at a time, with or without a name.
macro_rules! one_at_a_time {
    ($($state:ident::$method:ident($($name:ident)?);)*) => {$(
        impl ser::$state for Parts {
            type Ok = Digest;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: Name,)? value: &T) -> Result<(), Error> {
                $(self.add($name)?;)?
                self.add(value)
            }

            fn end(self) -> Result<Digest, Error> {
                Ok(self.finish())
            }
        }
    )*};
}

one_at_a_time! {
    SerializeSeq::serialize_element();
    SerializeTuple::serialize_element();
    SerializeTupleStruct::serialize_field();
    SerializeTupleVariant::serialize_field();
    SerializeStruct::serialize_field(name);
    SerializeStructVariant::serialize_field(name);
}

impl ser::SerializeMap for Parts {
    type Ok = Digest;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.entry.insert(Box::new(Self::new(Shape::Fields("")))).add(key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let mut entry = self.entry.take().ok_or(Error)?;
        entry.add(value)?;
        self.push(entry.finish());
        Ok(())
    }

    fn end(self) -> Result<Digest, Error> {
        Ok(self.finish())
    }
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}
