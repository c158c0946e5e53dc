//! Which values a column rounds. Databases do that without an error.

use connector::{Schema, Value};

use crate::cell::Cell;
use crate::dialect::Dialect;

const MICROS_PER_DAY: i64 = 86_400_000_000;

/// The finest values that a column keeps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Precision {
    /// So many decimal places of a number.
    Places(usize),
    /// A floating-point number of 32 bits.
    Single,
    /// So many decimal places of a second.
    Seconds(usize),
    Days,
    #[default]
    Unlimited,
}

impl Precision {
    /// Reads a type as PostgreSQL's `format_type` or MySQL's `COLUMN_TYPE` has it.
    pub(crate) fn of(dialect: Dialect, type_name: &str) -> Self {
        let name = type_name.trim_end_matches("[]").to_ascii_lowercase();
        let arguments = name.split(['(', ')']).nth(1);
        let argument = |at| arguments?.split(',').nth(at)?.trim().parse::<usize>().ok();
        match name.split(['(', ' ']).next().unwrap_or_default() {
            "tinyint" | "smallint" | "mediumint" | "int" | "integer" | "bigint" => Self::Places(0),
            "numeric" | "decimal" if arguments.is_some() => Self::Places(argument(1).unwrap_or(0)),
            "float" | "real" => argument(1).map_or(Self::Single, Self::Places),
            "double" => argument(1).map_or(Self::Unlimited, Self::Places),
            "time" | "timestamp" | "datetime" => {
                Self::Seconds(argument(0).unwrap_or(if dialect == Dialect::Mysql { 0 } else { 6 }))
            }
            "date" => Self::Days,
            _ => Self::Unlimited,
        }
    }

    /// Drops a fraction of zero for a column of whole numbers. PostgreSQL rejects `2.0` as an integer.
    pub(crate) fn fit(self, cell: Cell) -> Cell {
        if self != Self::Places(0) {
            return cell;
        }
        // Beyond its mantissa, a float's exact value differs from the digits that it is written with.
        let is_whole =
            |number: f64, bits: u32| number.fract() == 0.0 && number.abs() < (1_u64 << bits) as f64;
        match cell {
            Cell::Float32(number) if is_whole(number.into(), f32::MANTISSA_DIGITS) => {
                Cell::Integer(number as i64)
            }
            Cell::Float64(number) if is_whole(number, f64::MANTISSA_DIGITS) => {
                Cell::Integer(number as i64)
            }
            Cell::Decimal(text) => match text.trim_end_matches('0').strip_suffix('.') {
                Some(whole) => Cell::Decimal(whole.to_owned()),
                None => Cell::Decimal(text),
            },
            Cell::Array(cells) => Cell::Array(cells.into_iter().map(|it| self.fit(it)).collect()),
            other => other,
        }
    }

    /// Whether the column would not have all digits of the value from which `cell` was made.
    pub(crate) fn loses_digits(self, value: &Value, schema: &Schema, cell: &Cell) -> bool {
        match (value, cell) {
            // A cell has microseconds.
            (Value::Int64(nanos), Cell::Time(_) | Cell::Timestamp(_) | Cell::Instant(_))
                if nanos % 1_000 != 0 && is_in_nanoseconds(schema) =>
            {
                true
            }
            (Value::String(text), Cell::Time(_) | Cell::Timestamp(_) | Cell::Instant(_))
                if places(text) > 6 =>
            {
                true
            }
            (Value::Number(_), _) => {
                let rounds_double = |double| self.rounds(&Cell::Float64(double));
                self.rounds(cell) && value.as_double().is_none_or(rounds_double)
            }
            _ => self.rounds(cell),
        }
    }

    fn rounds(self, cell: &Cell) -> bool {
        match (self, cell) {
            (Self::Unlimited, _) => false,
            (_, Cell::Array(cells)) => cells.iter().any(|cell| self.rounds(cell)),
            (Self::Places(most), Cell::Decimal(text)) => places(text) > most,
            (Self::Places(most) | Self::Seconds(most), Cell::Text(text)) => places(text) > most,
            (Self::Places(most), Cell::Float32(number)) => places(&number.to_string()) > most,
            // Digits beyond the fifteenth are the noise of binary arithmetic.
            (Self::Places(most), Cell::Float64(number)) => {
                let number = format!("{number:.14e}").parse().unwrap_or(*number);
                places(&number.to_string()) > most
            }
            (Self::Single, Cell::Float64(number)) => exceeds_single(*number),
            (Self::Single, Cell::Decimal(text)) => text.parse().is_ok_and(exceeds_single),
            (Self::Single, Cell::Integer(number)) => (*number as f32) as i64 != *number,
            (
                Self::Seconds(most @ ..6),
                Cell::Time(micros) | Cell::Timestamp(micros) | Cell::Instant(micros),
            ) => micros % 10_i64.pow(6 - most as u32) != 0,
            (Self::Days, Cell::Timestamp(micros)) => micros % MICROS_PER_DAY != 0,
            _ => false,
        }
    }
}

fn is_in_nanoseconds(schema: &Schema) -> bool {
    schema.name.as_deref().is_some_and(|name| name.starts_with("io.debezium.time.Nano"))
}

/// The decimal places of a number or a time, without trailing zeros; 0 if it has an exponent.
fn places(text: &str) -> usize {
    let Some((_, rest)) = text.split_once('.') else { return 0 };
    let (digits, tail) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
    if tail.starts_with(['e', 'E']) { 0 } else { digits.trim_end_matches('0').len() }
}

/// Whether 32 bits keep neither the number nor its decimal digits.
fn exceeds_single(number: f64) -> bool {
    let single = number as f32;
    number.is_finite()
        && f64::from(single) != number
        && single.to_string().parse::<f64>() != Ok(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_number_loses_its_point_only_for_a_column_of_whole_numbers() {
        let decimal = |text: &str| Cell::Decimal(text.to_owned());
        for (name, given, sent) in [
            ("integer", Cell::Float64(-2.0), Cell::Integer(-2)),
            ("integer", Cell::Float64(2.5), Cell::Float64(2.5)),
            ("bigint", Cell::Float64(1e300), Cell::Float64(1e300)),
            ("numeric(20,0)", Cell::Float32(1e11), Cell::Float32(1e11)),
            ("bigint", decimal("200.00"), decimal("200")),
            ("bigint", decimal("200"), decimal("200")),
            ("bigint", decimal("200.01"), decimal("200.01")),
            (
                "smallint[]",
                Cell::Array(vec![Cell::Float32(2.0)]),
                Cell::Array(vec![Cell::Integer(2)]),
            ),
            ("numeric", decimal("2.00"), decimal("2.00")),
        ] {
            assert_eq!(Precision::of(Dialect::Postgres, name).fit(given), sent, "{name}");
        }
    }

    #[test]
    fn nanoseconds_are_digits_and_the_noise_of_a_double_is_not() {
        let nanos = Schema::new(connector::Kind::Int64).named("io.debezium.time.NanoTimestamp");
        let loses = |name, value: Value, cell| {
            Precision::of(Dialect::Postgres, name).loses_digits(&value, &nanos, &cell)
        };
        assert!(loses("timestamp", Value::Int64(1_001), Cell::Timestamp(1)));
        assert!(!loses("timestamp", Value::Int64(1_000), Cell::Timestamp(1)));
        for (text, is_lost) in [("19.989999999999998", false), ("1.000000000000000001", true)] {
            let cell = Cell::Decimal(text.to_owned());
            assert_eq!(loses("numeric(9,2)", Value::number(text), cell), is_lost, "{text}");
        }
    }

    #[test]
    fn only_a_value_that_loses_digits_is_rounded() {
        use Dialect::{Mysql, Postgres};
        let decimal = |text: &str| Cell::Decimal(text.to_owned());
        let text = |text: &str| Cell::Text(text.into());
        for (dialect, name, kept, rounded) in [
            (Postgres, "numeric(9,2)", decimal("1.2300"), decimal("1.2345")),
            (Postgres, "numeric(9,2)", Cell::Float64(0.1 + 0.2), Cell::Float64(0.125)),
            (Postgres, "numeric(9,2)[]", Cell::Null, Cell::Array(vec![text("1.234")])),
            (Postgres, "integer", Cell::Float32(2.0), Cell::Float32(2.5)),
            (Postgres, "real", Cell::Float64(0.1), Cell::Float64(0.123_456_789)),
            (Postgres, "real", Cell::Integer(1 << 24), Cell::Integer((1 << 24) + 1)),
            (Postgres, "timestamp(3) with time zone", Cell::Instant(-1_000), Cell::Instant(1)),
            (Postgres, "date", Cell::Timestamp(MICROS_PER_DAY), Cell::Timestamp(1)),
            (Mysql, "datetime", Cell::Timestamp(1_000_000), Cell::Timestamp(1_000)),
            (Mysql, "time(1)", text("10:00:00.500"), text("10:00:00.25")),
            (Mysql, "double(7,1) unsigned", decimal("1.5"), decimal("1.25")),
        ] {
            let precision = Precision::of(dialect, name);
            assert!(!precision.rounds(&kept) && precision.rounds(&rounded), "{name}");
        }
        for name in ["numeric", "double precision", "text"] {
            assert_eq!(Precision::of(Postgres, name), Precision::Unlimited);
        }
        assert!(
            !Precision::of(Postgres, "timestamp without time zone").rounds(&Cell::Timestamp(1))
        );
    }
}
