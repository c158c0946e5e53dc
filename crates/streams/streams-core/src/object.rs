//! Keys, values and serdes with their types erased, so that operators are compiled only once.

use std::any::{Any, TypeId, type_name};
use std::marker::PhantomData;
use std::sync::Arc;

use crate::{BoxError, Headers, Serde};

/// A type that can be a key or a value.
pub trait Data: Clone + Send + Sync + 'static {}

impl<T: Clone + Send + Sync + 'static> Data for T {}

pub(crate) type AnyData = dyn Any + Send + Sync;

/// A key or value. The typed DSL guarantees that it is read as the type it was made from.
#[derive(Clone)]
pub(crate) struct Object(Arc<AnyData>);

impl Object {
    pub(crate) fn new<T: Data>(value: T) -> Self {
        Self(Arc::new(value))
    }

    pub(crate) fn any(&self) -> &AnyData {
        &*self.0
    }

    pub(crate) fn get<T: Data>(&self) -> &T {
        cast(self.any())
    }

    /// Reuses the allocation unless another branch of the topology still holds the value.
    pub(crate) fn map_copy<T: Data + Copy>(mut self, map: impl FnOnce(T) -> T) -> Self {
        let Some(value) = Arc::get_mut(&mut self.0).and_then(|any| any.downcast_mut()) else {
            return Self::new(map(*self.get()));
        };
        *value = map(*value);
        self
    }

    /// Clones only if another branch of the topology still holds the value.
    pub(crate) fn take<T: Data>(self) -> T {
        self.0.downcast().map_or_else(|_| wrong_type(), Arc::unwrap_or_clone)
    }
}

pub(crate) fn cast<T: 'static>(value: &AnyData) -> &T {
    value.downcast_ref().unwrap_or_else(|| wrong_type())
}

#[cold]
fn wrong_type() -> ! {
    unreachable!("the DSL connects only nodes whose types match")
}

/// A [`Serde`] of an erased type.
pub(crate) trait ErasedSerde: Send + Sync {
    fn serialize(&self, topic: &str, value: &AnyData, out: &mut Vec<u8>) -> Result<(), BoxError>;

    fn deserialize(&self, topic: &str, bytes: &[u8]) -> Result<Option<Object>, BoxError>;

    fn deserialize_with_headers(
        &self,
        topic: &str,
        bytes: &[u8],
        _: &Headers,
    ) -> Result<Option<Object>, BoxError> {
        self.deserialize(topic, bytes)
    }

    fn is_null(&self, _value: &AnyData) -> bool {
        false
    }

    fn partition_key<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        bytes
    }
}

struct Erased<S, T>(S, PhantomData<fn(T)>);

impl<S: Serde<T>, T: Data> ErasedSerde for Erased<S, T> {
    fn serialize(&self, topic: &str, value: &AnyData, out: &mut Vec<u8>) -> Result<(), BoxError> {
        self.0.serialize(topic, cast(value), out)
    }

    fn deserialize(&self, topic: &str, bytes: &[u8]) -> Result<Option<Object>, BoxError> {
        Ok(self.0.deserialize_nullable(topic, bytes)?.map(Object::new))
    }

    fn deserialize_with_headers(
        &self,
        topic: &str,
        bytes: &[u8],
        headers: &Headers,
    ) -> Result<Option<Object>, BoxError> {
        Ok(self.0.deserialize_with_headers(topic, bytes, headers)?.map(Object::new))
    }

    fn is_null(&self, value: &AnyData) -> bool {
        self.0.is_null(cast(value))
    }

    fn partition_key<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        self.0.partition_key(bytes)
    }
}

/// The type of a key or value, and its serde if one is known yet.
#[derive(Clone)]
pub(crate) struct AnySerde {
    serde: Option<Arc<dyn ErasedSerde>>,
    pub type_id: TypeId,
    pub type_name: &'static str,
}

impl AnySerde {
    pub(crate) fn unset<T: 'static>() -> Self {
        Self { serde: None, type_id: TypeId::of::<T>(), type_name: type_name::<T>() }
    }

    pub(crate) fn new<T: Data>(serde: impl Serde<T>) -> Self {
        Self::unset::<T>().with(Erased(serde, PhantomData))
    }

    pub(crate) fn with(self, serde: impl ErasedSerde + 'static) -> Self {
        Self { serde: Some(Arc::new(serde)), ..self }
    }

    pub(crate) fn is_set(&self) -> bool {
        self.serde.is_some()
    }

    pub(crate) fn or(&self, inherited: &Self) -> Self {
        if self.is_set() { self.clone() } else { inherited.clone() }
    }
}

impl std::ops::Deref for AnySerde {
    type Target = dyn ErasedSerde;

    fn deref(&self) -> &Self::Target {
        self.serde.as_deref().expect("a topology that lacks a serde does not build")
    }
}
