//! The counts and bounds in a manifest, by which readers skip files. They come from the footer.

use bytes::Bytes;
use iceberg::{ColumnStats, Field, Type, value};
use parquet::file::metadata::{ColumnChunkMetaData, RowGroupMetaData};
use parquet::file::statistics::Statistics;

/// The characters of a string's bound, and the bytes of a binary's.
const BOUND_LENGTH: usize = 16;

pub(crate) fn of_file(
    fields: &[Field],
    groups: &[RowGroupMetaData],
    nan_counts: &[u64],
) -> Vec<ColumnStats> {
    let mut pending: Vec<&Field> = fields.iter().rev().collect();
    let mut columns = Vec::with_capacity(nan_counts.len());
    while let Some(field) = pending.pop() {
        if field.ty.is_primitive() {
            let chunks: Vec<_> = groups.iter().map(|group| group.column(columns.len())).collect();
            columns.push(of_column(field, &chunks, nan_counts[columns.len()]));
        }
        pending.extend(field.ty.children().into_iter().rev());
    }
    columns
}

fn of_column(field: &Field, chunks: &[&ColumnChunkMetaData], nan_count: u64) -> ColumnStats {
    let size = Some(chunks.iter().map(|chunk| chunk.byte_range().1).sum());
    let mut column = ColumnStats { field_id: field.id, size, ..ColumnStats::default() };
    // Within a list or a map, Parquet also counts an empty one as a null.
    if chunks.iter().any(|chunk| chunk.column_descr().max_rep_level() > 0) {
        return column;
    }
    column.value_count = Some(chunks.iter().map(|chunk| chunk.num_values().unsigned_abs()).sum());
    column.null_count = chunks.iter().map(|chunk| chunk.statistics()?.null_count_opt()).sum();
    // SQL engines order NaN above all numbers. For `x > 5`, Iceberg for Java would still skip a file
    // whose count shows only NaNs, or whose bounds, which must not be NaN, are lower.
    let is_float = matches!(field.ty, Type::Float | Type::Double);
    column.nan_count = (is_float && column.value_count != Some(nan_count)).then_some(nan_count);
    if nan_count == 0 {
        let bounds = |side: fn(&Statistics) -> Option<&[u8]>| {
            let all = chunks.iter().filter_map(|chunk| chunk.statistics());
            all.filter_map(move |it| Bound::new(&field.ty, it, side(it)?))
        };
        column.lower = bounds(Statistics::min_bytes_opt).min().and_then(|it| it.lower(&field.ty));
        column.upper = bounds(Statistics::max_bytes_opt).max().and_then(|it| it.upper(&field.ty));
    }
    column
}

/// The minimum or maximum of a column chunk, which sorts as its type does. Parquet has already
/// made a minimum of zero negative and a maximum positive, and cut long values to 64 bytes.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Bound<'a> {
    /// The value of an integer or a decimal, the rank of a float, and otherwise 0.
    number: i128,
    /// Iceberg serializes all types but decimals as Parquet does.
    bytes: &'a [u8],
}

impl<'a> Bound<'a> {
    fn new(ty: &Type, statistics: &Statistics, bytes: &'a [u8]) -> Option<Self> {
        let rank = |float: f64| {
            let magnitude = i128::from(float.abs().to_bits());
            if float.is_sign_negative() { !magnitude } else { magnitude }
        };
        let number = match statistics {
            Statistics::Int32(_) => i32::from_le_bytes(*bytes.first_chunk()?).into(),
            Statistics::Int64(_) => i64::from_le_bytes(*bytes.first_chunk()?).into(),
            Statistics::Float(_) => rank(f32::from_le_bytes(*bytes.first_chunk()?).into()),
            Statistics::Double(_) => rank(f64::from_le_bytes(*bytes.first_chunk()?)),
            _ if matches!(ty, Type::Decimal { .. }) => value::unscaled(bytes)?,
            _ => 0,
        };
        Some(Bound { number, bytes })
    }

    /// Serializes the bound, or its prefix.
    fn lower(&self, ty: &Type) -> Option<Bytes> {
        match ty {
            Type::Decimal { .. } => value::to_bytes(&value::decimal(self.number)),
            Type::String => {
                let prefix = str::from_utf8(self.bytes).ok()?.chars().take(BOUND_LENGTH);
                Some(prefix.collect::<String>().into())
            }
            Type::Fixed(_) if self.bytes.len() > BOUND_LENGTH => None,
            _ => Some(self.bytes.iter().take(BOUND_LENGTH).copied().collect()),
        }
    }

    /// Serializes the bound, or the lowest short value above it if there is one.
    fn upper(&self, ty: &Type) -> Option<Bytes> {
        let prefix = self.lower(ty)?;
        match ty {
            Type::String if prefix != self.bytes => {
                let text = str::from_utf8(&prefix).ok()?;
                let mut text = text.trim_end_matches(char::MAX).to_owned();
                // A range of characters skips the surrogates.
                let next = (text.pop()?..=char::MAX).nth(1)?;
                text.push(next);
                Some(text.into())
            }
            Type::Binary if prefix != self.bytes => {
                let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
                Some([&prefix[..last], &[prefix[last] + 1]].concat().into())
            }
            _ => Some(prefix),
        }
    }
}
