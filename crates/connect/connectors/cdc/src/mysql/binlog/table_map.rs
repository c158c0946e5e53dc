//! Parses table map events, which say how the columns of the following rows are stored.

use super::{Input, bit};
use crate::mysql::Flavor;
use crate::mysql::ddl::TableId;

/// How a column is stored in row images.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Storage {
    /// Of so many bytes.
    Integer(usize),
    Float,
    Double,
    Decimal {
        precision: u8,
        scale: u8,
    },
    /// Of so many bits.
    Bit(usize),
    Year,
    Date,
    /// With so many fractional digits.
    Time(u8),
    DateTime(u8),
    Timestamp(u8),
    /// The formats before MySQL 5.6.
    OldTime,
    OldDateTime,
    OldTimestamp,
    /// Of at most so many bytes.
    Char(usize),
    VarChar {
        bytes: usize,
        is_compressed: bool,
    },
    /// After a length of `prefix` bytes.
    Blob {
        prefix: usize,
        is_compressed: bool,
    },
    /// Of so many bytes.
    Enum(usize),
    Set(usize),
    /// After a length of so many bytes.
    Json(usize),
    Geometry(usize),
    Vector(usize),
}

/// A column. What is optional depends on `binlog_row_metadata`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LoggedColumn {
    pub(crate) storage: Storage,
    pub(crate) is_nullable: bool,
    pub(crate) is_unsigned: Option<bool>,
    pub(crate) collation: Option<u16>,
    pub(crate) name: Option<String>,
    /// Of an ENUM or SET, in the column's character set.
    pub(crate) labels: Option<Vec<Vec<u8>>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TableMap {
    pub(crate) columns: Vec<LoggedColumn>,
}

impl TableMap {
    /// Reads only the table's name, so that nothing else matters for tables that are not captured.
    pub(crate) fn table(event: &[u8]) -> Option<TableId> {
        names(&mut Input(event))
    }

    /// Parses an event from the database name on.
    pub(crate) fn parse(event: &[u8], flavor: Flavor) -> Option<Self> {
        let mut input = Input(event);
        names(&mut input)?;
        let (types, mut metadata) = (input.packed_string()?, Input(input.packed_string()?));
        let nullable = input.bytes(types.len().div_ceil(8))?;
        let columns = types.iter().enumerate().map(|(at, kind)| {
            Some(LoggedColumn {
                storage: storage(*kind, &mut metadata)?,
                is_nullable: bit(nullable, at),
                is_unsigned: None,
                collation: None,
                name: None,
                labels: None,
            })
        });
        let mut map = TableMap { columns: columns.collect::<Option<_>>()? };
        while let Some(field) = input.byte() {
            map.optional_metadata(field, Input(input.packed_string()?), flavor)?;
        }
        Some(map)
    }

    /// Each field lists values for the columns of certain types only.
    fn optional_metadata(&mut self, field: u8, mut value: Input<'_>, flavor: Flavor) -> Option<()> {
        use Storage as S;
        let applies = |storage: Storage| match (field, storage) {
            (1, S::Integer(_) | S::Float | S::Double | S::Decimal { .. } | S::Year)
            | (2 | 3, S::Char(_) | S::VarChar { .. } | S::Blob { .. } | S::Vector(_))
            | (4, _)
            | (5, S::Set(_))
            | (6, S::Enum(_))
            | (10 | 11, S::Enum(_) | S::Set(_)) => true,
            (2 | 3, S::Geometry(_)) => flavor == Flavor::MariaDb,
            _ => false,
        };
        let mut columns: Vec<_> =
            self.columns.iter_mut().filter(|it| applies(it.storage)).collect();
        let collation = |value: &mut Input<'_>| u16::try_from(value.packed()?).ok();
        if matches!(field, 2 | 10) {
            let default = collation(&mut value)?;
            columns.iter_mut().for_each(|column| column.collation = Some(default));
            while let Some(at) = value.packed() {
                columns.get_mut(at)?.collation = Some(collation(&mut value)?);
            }
            return Some(());
        }
        for (at, column) in columns.into_iter().enumerate() {
            match field {
                // Server versions differ in whether YEAR has a bit.
                1 if column.storage == S::Year => break,
                1 => column.is_unsigned = Some(value.0.get(at / 8)? << (at % 8) & 0x80 != 0),
                3 | 11 => column.collation = Some(collation(&mut value)?),
                4 => column.name = Some(String::from_utf8(value.packed_string()?.to_vec()).ok()?),
                _ => {
                    let labels = (0..value.packed()?).map(|_| value.packed_string().map(Vec::from));
                    column.labels = Some(labels.collect::<Option<_>>()?);
                }
            }
        }
        Some(())
    }
}

fn names(input: &mut Input<'_>) -> Option<TableId> {
    let mut name = || {
        let name = String::from_utf8_lossy(input.prefixed(1)?).into_owned();
        input.byte().map(|_terminator| name)
    };
    Some((name()?, name()?))
}

fn storage(kind: u8, metadata: &mut Input<'_>) -> Option<Storage> {
    let mut at_most = |max: u8| metadata.byte().filter(|byte| *byte <= max);
    Some(match kind {
        1 => Storage::Integer(1),
        2 => Storage::Integer(2),
        9 => Storage::Integer(3),
        3 => Storage::Integer(4),
        8 => Storage::Integer(8),
        4 => at_most(4).map(|_| Storage::Float)?,
        5 => at_most(8).map(|_| Storage::Double)?,
        246 => {
            let precision = at_most(65).filter(|precision| *precision > 0)?;
            Storage::Decimal { precision, scale: at_most(precision)? }
        }
        16 => Storage::Bit(usize::from(at_most(7)?) + usize::from(at_most(8)?) * 8),
        13 => Storage::Year,
        10 | 14 => Storage::Date,
        19 => Storage::Time(at_most(6)?),
        18 => Storage::DateTime(at_most(6)?),
        17 => Storage::Timestamp(at_most(6)?),
        11 => Storage::OldTime,
        12 => Storage::OldDateTime,
        7 => Storage::OldTimestamp,
        15 | 141 => Storage::VarChar {
            bytes: metadata.little_endian(2)? as usize,
            is_compressed: kind == 141,
        },
        252 | 140 => Storage::Blob { prefix: at_most(4)?.into(), is_compressed: kind == 140 },
        245 => Storage::Json(at_most(4)?.into()),
        255 => Storage::Geometry(at_most(4)?.into()),
        242 => Storage::Vector(at_most(4)?.into()),
        254 => match (at_most(255)?, usize::from(at_most(255)?)) {
            (247, bytes @ 1..=2) => Storage::Enum(bytes),
            (248, bytes @ 1..=8) => Storage::Set(bytes),
            // Two bits of the real type hold the high bits of the length, inverted.
            (real, low) if real | 0x30 == 254 => {
                Storage::Char(usize::from(!real & 0x30) << 4 | low)
            }
            _ => return None,
        },
        _ => return None,
    })
}
