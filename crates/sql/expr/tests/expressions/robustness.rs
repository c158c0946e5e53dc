//! Generated calls and patterns never panic, and results have their declared types.

use sql_expr::{Context, DateTimePattern, FixedContext, Kind, Zone};
use sql_types::{SqlType, Value};

use super::{COMPILER, ROW, compile};

pub(super) fn has_type(value: &Value, ty: &SqlType) -> bool {
    use {SqlType as T, Value as V};
    match (value, ty) {
        (V::Decimal(number), T::Decimal { scale, .. }) => number.scale() == *scale as i32,
        (V::Array(items), T::Array(ty)) => items.iter().all(|item| has_type(item, ty)),
        (V::Map(entries), T::Map(k, v)) => {
            entries.iter().all(|e| has_type(&e.0, k) && has_type(&e.1, v))
        }
        (V::Struct(values), T::Struct(fields)) => {
            values.len() == fields.len()
                && values.iter().zip(fields.iter()).all(|(v, f)| has_type(v, &f.ty))
        }
        (V::Time(ms), T::Time) => (0..86_400_000).contains(ms),
        (V::Null, _)
        | (V::Boolean(_), T::Boolean)
        | (V::Integer(_), T::Integer)
        | (V::Bigint(_), T::Bigint)
        | (V::Double(_), T::Double)
        | (V::String(_), T::String)
        | (V::Bytes(_), T::Bytes)
        | (V::Date(_), T::Date)
        | (V::Timestamp(_), T::Timestamp) => true,
        _ => false,
    }
}

fn pick<'a>(random: &FixedContext, choices: &[&'a str]) -> &'a str {
    choices[random.random() as usize % choices.len()]
}

/// Awkward expressions for a parameter.
fn samples(type_name: &str) -> &'static [&'static str] {
    match type_name {
        "INTEGER" => &["0", "1", "-1", "3", "2147483647", "-2147483648", "NI"],
        "BIGINT" => &["L", "9223372036854775807", "-9223372036854775808"],
        "DOUBLE" => &["D", "-0e0", "1e308", "0e0 / 0e0", "-1e0 / 0e0", "5e-324"],
        "DECIMAL" => &["PRICE", "-0.5", "99.99", "CAST(NULL AS DECIMAL(1, 1))"],
        "STRING" => &[
            "S",
            "NS",
            "''",
            "'é😀'",
            "'%'",
            "'hex'",
            "'+18'",
            "'[1, {}]'",
            "'$.a'",
            "'yyyy zzzz'",
            "'a://:'",
            "'(x)?'",
        ],
        "BYTES" => &["B", "TO_BYTES('', 'utf8')"],
        "BOOLEAN" => &["true", "false"],
        "TIME" => &["CAST(TS AS TIME)"],
        "DATE" => &["FROM_DAYS(2147483647)", "FROM_DAYS(-2147483648)"],
        "TIMESTAMP" => {
            &["TS", "FROM_UNIXTIME(9223372036854775807)", "FROM_UNIXTIME(-9223372036854775808)"]
        }
        "UNIT" => &["DAYS", "MILLISECONDS"],
        name if name.starts_with("ARRAY") => {
            &["A", "SLICE(A, 1, 0)", "SPLIT(S, '')", "SPLIT(NS, '')", "ARRAY[PRICE, 1]"]
        }
        name if name.starts_with("MAP") => &["M", "MAP(NS := L)"],
        _ => &["I", "NI", "PRICE", "S", "R", "NULL"],
    }
}

#[test]
fn calls_with_awkward_arguments_keep_their_types() {
    let (random, mut evaluated) = (FixedContext::new(0, 7), 0);
    for function in COMPILER.functions().iter().filter(|function| function.kind() == Kind::Scalar) {
        for variant in function.variants().iter().cycle().take(60) {
            let arguments = variant.parameters.iter().map(|p| pick(&random, samples(&p.type_name)));
            let text = format!("{}({})", function.name(), arguments.collect::<Vec<_>>().join(", "));
            let Ok(compiled) = compile(&text) else { continue };
            let value = compiled.eval(&ROW, &mut Vec::new());
            assert!(has_type(&value, compiled.sql_type().unwrap()), "{text} is {value:?}");
            evaluated += 1;
        }
    }
    assert!(evaluated > 5000, "{evaluated}");
}

#[test]
fn generated_patterns_read_any_text_without_a_panic() {
    let random = FixedContext::new(0, 8);
    let letters: Vec<&str> =
        "GuyYQMdDEewWFaHkKhmsSnANVzOXxZ[]'-é".split_inclusive(|_| true).collect();
    let zone = Zone::new("-03:30").unwrap();
    for _ in 0..5000 {
        let part = |_| pick(&random, &letters).repeat(1 + random.random() as usize % 4);
        let Ok(pattern) = DateTimePattern::new(&(0..3).map(part).collect::<String>()) else {
            continue;
        };
        let text = pattern.format(random.random() as i64 >> (random.random() % 40), &zone);
        _ = pattern.parse(&text, &zone);
        _ = pattern.parse(&text.replace('1', pick(&random, &["99999999", "é", "-", ""])), &zone);
    }
}
