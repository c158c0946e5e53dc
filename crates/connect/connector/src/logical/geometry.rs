//! Spatial values, as Debezium's `Point`, `Geometry` and `Geography` have them.

use crate::{Schema, Value};
use bytes::Bytes;

use super::field;

/// The flag of a geometry type in extended WKB that says that an SRID follows.
const HAS_SRID: u32 = 0x2000_0000;

/// A shape in a spatial reference system.
#[derive(Clone, Debug, PartialEq)]
pub struct Geometry {
    /// Well-known binary without an SRID; it has at least the five bytes of the header.
    wkb: Bytes,
    srid: Option<u32>,
}

impl Geometry {
    pub(super) fn decode(value: &Value, schema: &Schema) -> Option<Self> {
        let field = |name| field(value, schema, name);
        let srid = field("srid").and_then(Value::as_integer).map(u32::try_from).transpose().ok()?;
        let wkb = match (field("wkb"), field("x"), field("y")) {
            (Some(Value::Bytes(wkb)), ..) => wkb.clone(),
            (_, Some(Value::Float64(x)), Some(Value::Float64(y))) => {
                [&[1, 1, 0, 0, 0][..], &x.to_le_bytes(), &y.to_le_bytes()].concat().into()
            }
            _ => return None,
        };
        let geometry = (wkb.len() >= 5).then_some(Geometry { wkb, srid })?;
        let kind = geometry.word(1)?;
        if kind & HAS_SRID == 0 {
            return Some(geometry);
        }
        // PostGIS values arrive as extended WKB.
        let srid = Some(geometry.word(5)?);
        let header = [&geometry.wkb[..1], &geometry.word_bytes(kind & !HAS_SRID)].concat();
        Some(Geometry { wkb: [&header, &geometry.wkb[9..]].concat().into(), srid })
    }

    /// The coordinates, if this is a two-dimensional point.
    pub fn point(&self) -> Option<(f64, f64)> {
        let number = |at: usize| {
            let bytes = *self.wkb.get(at..)?.first_chunk()?;
            let read =
                if self.is_little_endian() { f64::from_le_bytes } else { f64::from_be_bytes };
            Some(read(bytes))
        };
        number(5).zip(number(13)).filter(|_| self.word(1) == Some(1))
    }

    /// PostGIS' format, which has the SRID after the geometry type.
    pub fn extended_wkb(&self) -> Vec<u8> {
        let Some((srid, kind)) = self.srid.zip(self.word(1)) else { return self.wkb.to_vec() };
        let (kind, srid) = (self.word_bytes(kind | HAS_SRID), self.word_bytes(srid));
        [&self.wkb[..1], &kind, &srid, &self.wkb[5..]].concat()
    }

    /// MySQL's format, which has the SRID before the WKB.
    pub fn mysql_bytes(&self) -> Vec<u8> {
        [&self.srid.unwrap_or(0).to_le_bytes()[..], &self.wkb].concat()
    }

    fn is_little_endian(&self) -> bool {
        self.wkb[0] == 1
    }

    fn word(&self, at: usize) -> Option<u32> {
        let read = if self.is_little_endian() { u32::from_le_bytes } else { u32::from_be_bytes };
        Some(read(*self.wkb.get(at..)?.first_chunk()?))
    }

    fn word_bytes(&self, word: u32) -> [u8; 4] {
        if self.is_little_endian() { word.to_le_bytes() } else { word.to_be_bytes() }
    }
}
