//! Partition specs, and the partition of a row.

mod setting;
mod transform;

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};
pub use setting::PartitionBy;
pub use transform::Transform;

use crate::value::Key;
use crate::{Error, Schema, Type, Value};

/// The `last-partition-id` of a table that has never been partitioned.
const NO_PARTITION_ID: i32 = 999;

/// A transform of one column.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PartitionField {
    pub source_id: i32,
    pub field_id: i32,
    pub name: String,
    pub transform: Transform,
}

/// One version of a table's partitioning. A file keeps the spec that it was written with.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PartitionSpec {
    pub spec_id: i32,
    pub fields: Vec<PartitionField>,
}

impl PartitionSpec {
    pub(crate) fn highest_field_id(&self) -> i32 {
        self.fields.iter().map(|field| field.field_id).fold(NO_PARTITION_ID, i32::max)
    }

    /// Iceberg's Java library cannot load a table in which a partition field has the name of a
    /// column other than its source.
    pub(crate) fn check_names(&self, schema: &Schema) -> Result<(), Error> {
        for PartitionField { name, source_id, .. } in &self.fields {
            if schema.find(name).is_some_and(|column| column.id != *source_id)
                && schema.field(*source_id).is_some()
            {
                return Err(Error::Invalid(format!(
                    "column {name} has the name of a partition field"
                )));
            }
        }
        Ok(())
    }
}

/// One value for each field of a spec. Partitions stay equal when a column is widened.
#[derive(Clone, Debug, Default)]
pub struct Partition(pub Vec<Value>);

impl Ord for Partition {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.iter().map(Key::of).cmp(other.0.iter().map(Key::of))
    }
}

impl PartialOrd for Partition {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Partition {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Partition {}

impl Hash for Partition {
    fn hash<H: Hasher>(&self, state: &mut H) {
        for value in &self.0 {
            Key::of(value).hash(state);
        }
    }
}

/// A spec bound to the rows of one schema.
#[derive(Clone, Debug)]
pub struct Partitioner {
    spec_id: i32,
    sources: Vec<Source>,
}

#[derive(Clone, Debug)]
struct Source {
    name: String,
    position: Vec<usize>,
    ty: Type,
    transform: Transform,
}

impl Partitioner {
    pub fn new(spec: &PartitionSpec, schema: &Schema) -> Result<Self, Error> {
        let mut sources = Vec::new();
        for PartitionField { source_id, name, transform, .. } in &spec.fields {
            let Some((column, position)) =
                schema.field(*source_id).zip(schema.position(*source_id))
            else {
                return Err(Error::Invalid(format!("partition field {name} has no source column")));
            };
            transform.result_type(column)?;
            let (name, ty) = (column.name.clone(), column.ty.clone());
            sources.push(Source { name, position, ty, transform: transform.clone() });
        }
        Ok(Partitioner { spec_id: spec.spec_id, sources })
    }

    pub fn spec_id(&self) -> i32 {
        self.spec_id
    }

    /// Fails if the result of a transform does not fit its type.
    pub fn partition(&self, row: &[Value]) -> Result<Partition, Error> {
        let mut partition = Partition::default();
        self.partition_into(row, &mut partition).map(|()| partition)
    }

    /// Like [`Self::partition`], but reuses an allocation.
    pub fn partition_into(&self, row: &[Value], partition: &mut Partition) -> Result<(), Error> {
        partition.0.clear();
        for Source { name, position, ty, transform } in &self.sources {
            let Some(value) = transform.apply(ty, value_at(row, position)) else {
                let problem =
                    format!("column {name} is out of range for partitioning by {transform}");
                return Err(Error::Invalid(problem));
            };
            partition.0.push(value);
        }
        Ok(())
    }
}

fn value_at<'a>(mut fields: &'a [Value], position: &[usize]) -> &'a Value {
    for &index in position {
        match fields.get(index) {
            Some(Value::Struct(inner)) => fields = inner,
            Some(value) => return value,
            None => break,
        }
    }
    &Value::Null
}
