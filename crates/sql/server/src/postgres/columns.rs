//! The columns of a result in either dialect, and its rows as messages.

use bytes::{BufMut, BytesMut};
use pgwire::messages::data::{DataRow, FieldDescription, RowDescription};
use sql_scalar::{Env, Type, Value};
use sql_types::Field;

use super::error::c_string;
use super::ksql::types;

/// Format codes: none for text, one for all values, or one for each.
#[derive(Clone, Default)]
pub(super) struct Formats(pub(super) Vec<i16>);

impl Formats {
    pub(super) fn is_binary(&self, index: usize) -> bool {
        self.0.get(if self.0.len() == 1 { 0 } else { index }) == Some(&1)
    }

    /// Whether they are valid for this many values.
    pub(super) fn fit(&self, count: usize) -> bool {
        (self.0.len() <= 1 || self.0.len() == count) && self.0.iter().all(|it| matches!(it, 0 | 1))
    }
}

#[derive(Clone)]
pub(super) enum Columns {
    Ksql(Vec<Field>),
    /// With the time zone of their text.
    Standard(crate::standard::Columns, Env),
}

impl Columns {
    pub(super) fn of_text(names: &[&str]) -> Self {
        Self::Standard(
            names.iter().map(|it| ((*it).to_owned(), Type::Text)).collect(),
            Env::default(),
        )
    }

    pub(super) fn description(&self, formats: &Formats) -> RowDescription {
        let shapes: Vec<_> = match self {
            Self::Ksql(all) => all.iter().map(|it| (&*it.name, types::shape(&it.ty))).collect(),
            Self::Standard(all, _) => {
                all.iter().map(|(name, ty)| (&**name, (ty.oid(), ty.size(), ty.typmod()))).collect()
            }
        };
        let fields =
            shapes.into_iter().enumerate().map(|(index, (name, (oid, size, modifier)))| {
                let format = formats.is_binary(index).into();
                FieldDescription::new(c_string(name), 0, 0, oid, size, modifier, format)
            });
        RowDescription::new(fields.collect())
    }

    pub(super) fn oids(&self) -> Vec<u32> {
        match self {
            Self::Ksql(all) => all.iter().map(|it| types::oid(&it.ty)).collect(),
            Self::Standard(all, _) => all.iter().map(|(_, ty)| ty.oid()).collect(),
        }
    }

    pub(super) fn row(&self, values: &[Value], formats: &Formats) -> DataRow {
        let count = values.len().min(match self {
            Self::Ksql(all) => all.len(),
            Self::Standard(all, _) => all.len(),
        });
        let (mut data, mut text, mut binary) = (BytesMut::new(), String::new(), Vec::new());
        for (index, value) in values[..count].iter().enumerate() {
            let start = data.len();
            data.put_i32(-1);
            match (self, formats.is_binary(index)) {
                _ if value.is_null() => continue,
                (Self::Ksql(all), true) => types::write_binary(&mut data, value, &all[index].ty),
                (Self::Ksql(all), false) => types::write_text(&mut data, value, &all[index].ty),
                (Self::Standard(all, _), true) => {
                    binary.clear();
                    sql_scalar::write_binary(value, &all[index].1, &mut binary);
                    data.put_slice(&binary);
                }
                (Self::Standard(all, env), false) => {
                    text.clear();
                    sql_scalar::write_text(value, &all[index].1, env, &mut text);
                    data.put_slice(text.as_bytes());
                }
            }
            let length = (data.len() - start - 4) as i32;
            data[start..start + 4].copy_from_slice(&length.to_be_bytes());
        }
        DataRow::new(data, count as i16)
    }
}
