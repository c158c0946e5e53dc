//! The crate's invariants. `interop/standard_sql/test_expressions.py` compares with PostgreSQL.

#![allow(clippy::unwrap_used, reason = "a test")]

use sql_scalar::*;

/// Values in ascending order, with `=` between equal ones.
const ORDERED: &[(&str, &str)] = &[
    ("bool", "f < t"),
    ("int8", "-9223372036854775808 < -257 < -256 < -1 < 0 < 255 < 256 < 9223372036854775807"),
    ("float8", "-inf < -1 < -0 = 0 < 5e-324 < 1e23 < inf < nan"),
    ("numeric", "-1e30 < -1.01 < -1 < 0 = 0.00 < 1e-30 < 1 = 1.00 < 1.001 < 9.9 < 10 < 1e30"),
    ("bpchar", " < a = a  < a b < é"),
    ("bytea", r" < \x00 < \x0000 < \x0001 < \x01 < \xff"),
    ("timestamp", "-infinity < 1969-12-31 < 2024-02-29 01:02:03.4 < infinity"),
    ("interval", "-1 s < 1 day = 24:00 < 30 days = 1 mon"),
    ("jsonb", "null < \"a\" < 1 = 1.0 < true < [1] < {}"),
    ("text[]", "{} < {a} < {a,b} < {a,NULL} < {ab} < {NULL}"),
];

fn read(text: &str, ty: &Type) -> Value {
    from_text(text, ty, &Env::default()).unwrap()
}

fn ranked(list: &str, ty: &Type) -> Vec<(usize, Value)> {
    let ranks = list.split(" < ").enumerate();
    ranks.flat_map(|(rank, equal)| equal.split(" = ").map(move |it| (rank, read(it, ty)))).collect()
}

/// Evaluates a call such as `+ 1 2.5::float4`, and returns the value and type or the error code.
fn run(text: &str) -> String {
    let (name, args) = text.split_once(' ').unwrap();
    let arg = |text: &str| match text.split_once("::") {
        Some((text, ty)) => cast(Scalar::unknown(text), &ty.parse()?, CastContext::Explicit),
        None => Scalar::number(text).or_else(|_| Ok(Scalar::unknown(text.trim_matches('\'')))),
    };
    let result = || -> Result<String> {
        let (args, env) = (args.split(' ').map(arg).collect::<Result<_>>()?, Env::default());
        let it =
            if function_kind(name).is_some() { call(name, args) } else { operator(name, args) }?;
        Ok(format!("{}::{}", to_text(&it.eval(&[], &env)?, &it.ty, &env), it.ty.name()))
    };
    result().unwrap_or_else(|error| error.code.to_owned())
}

#[test]
fn calls_have_postgresqls_types_scales_and_errors() {
    for (text, expected) in [
        ("+ 1 '2'", "3::int4"),
        ("+ '1' '2'", "42725"),
        ("+ 1 a::text", "42883"),
        ("+ 1 1.5::float4", "2.5::float8"),
        ("+ 32767::int2 1::int2", "22003"),
        ("/ -9223372036854775808 -1", "22003"),
        ("% 1 0", "22012"),
        ("extract timezone infinity::date", "0A000"),
        ("/ 1.0 3", "0.33333333333333333333::numeric"),
        ("/ 10.0 3", "3.3333333333333333::numeric"),
        ("sqrt 2.0", "1.414213562373095::numeric"),
        ("ln 2.0", "0.6931471805599453::numeric"),
        ("^ 2 0.5", "1.4142135623730950::numeric"),
        ("^ 10.0 2147483647", "22003"),
        ("round 2", "2::float8"),
        ("+ 1e23::float8", "9.999999999999999e+22::float8"),
        ("+ 99.95::numeric(3,1)", "22003"),
        ("+ nan::numeric", "0A000"),
        ("|| {1}::int4[] 2.5", "{1,2.5}::_numeric"),
        ("|| 'a' 1", "a1::text"),
    ] {
        assert_eq!(run(text), expected, "{text}");
    }
}

#[test]
fn sort_keys_agree_with_comparisons_and_are_prefix_free() {
    for (ty, list) in ORDERED {
        let ty: Type = ty.parse().unwrap();
        let values = [ranked(list, &ty), vec![(usize::MAX, Value::Null)]].concat();
        let key = |value, descending| {
            let mut key = Vec::new();
            sort_key(value, &ty, descending, descending, &mut key);
            key
        };
        for ((i, a), (j, b)) in values.iter().flat_map(|a| values.iter().map(move |b| (a, b))) {
            let orders = [
                compare(a, b, &ty),
                key(a, false).cmp(&key(b, false)),
                key(b, true).cmp(&key(a, true)),
            ];
            assert_eq!(orders, [i.cmp(j); 3], "{a:?} {b:?}");
            assert_eq!(key(a, false).starts_with(&key(b, false)), i == j);
        }
    }
}

#[test]
fn binary_input_reads_the_output_and_survives_damage() {
    let env = Env::default();
    for (ty, list) in ORDERED {
        let ty: Type = ty.parse().unwrap();
        for (_, value) in ranked(list, &ty) {
            let mut bytes = Vec::new();
            write_binary(&value, &ty, &mut bytes);
            assert_eq!(from_binary(&bytes, &ty, &env), Ok(value));
            for at in (0..bytes.len()).rev() {
                bytes[at] ^= 0xff;
                for damaged in
                    [&bytes[..at], &bytes].into_iter().flat_map(|it| from_binary(it, &ty, &env))
                {
                    assert_eq!(read(&to_text(&damaged, &ty, &env), &ty), damaged);
                }
            }
        }
    }
}

#[test]
fn stored_type_names_are_read_back() {
    let modified =
        [Type::Numeric(Some((5, -2))), Type::Bpchar(Some(1)), Type::Timestamptz(Some(3))];
    for ty in Type::all().chain(modified) {
        assert_eq!(Type::from_oid(ty.oid()).unwrap().with_typmod(ty.typmod()), ty);
        let fields = [Field::new("a \"b\", c)", ty.clone()), Field::new("", Type::array(ty))];
        let nested = Type::array(Type::record(fields));
        assert_eq!(nested.to_string().parse(), Ok(nested));
    }
}

#[test]
fn retracted_rows_leave_no_trace_in_any_order() {
    for (names, ty, kept, retracted) in [
        ("sum avg stddev corr", Type::Float8, "0.1 0.2 7e9", "1e300 5e-324 nan -inf"),
        ("sum avg variance", Type::NUMERIC, "1.5 2", "0.00001 1e40 3.5"),
        ("sum count var_pop", Type::Int8, "1 5", "9223372036854775807"),
        ("sum avg", Type::Interval, "1day 3h", "2147483647mon"),
        ("bool_and", Type::Bool, "t", "f"),
    ] {
        for name in names.split(' ') {
            let arity = 1 + usize::from(name == "corr");
            let (it, _) = aggregate(name, vec![Scalar::column(0, ty.clone()); arity]).unwrap();
            let with = |mut state, list: &str, weight| {
                for text in list.split(' ') {
                    it.add(&mut state, &vec![read(text, &ty); arity], weight);
                }
                state
            };
            let mut state = with(with(Value::Null, retracted, -3), kept, 1);
            it.merge(&mut state, &with(with(Value::Null, kept, 1), retracted, 3));
            assert_eq!(
                it.finish(&state).unwrap(),
                it.finish(&with(Value::Null, kept, 2)).unwrap(),
                "{name}({ty})"
            );
            assert_eq!(it.finish(&with(state, kept, -2)), Ok(it.empty()));
        }
    }
}

#[test]
fn a_constant_percentile_is_checked_before_any_row() {
    let args = vec![Scalar::column(0, Type::Float8), Scalar::int4(95)];
    assert_eq!(
        aggregate("percentile_cont", args).unwrap_err().code,
        code::NUMERIC_VALUE_OUT_OF_RANGE
    );
}

#[test]
fn a_deciding_term_hides_errors_on_either_side() {
    let env = Env::default();
    let fails = operator("/", vec![Scalar::int4(1), Scalar::int4(0)]).unwrap().is_null();
    let guard = Scalar::column(0, Type::Bool);
    for mut both in [Scalar::and([fails.clone(), guard.clone()]), Scalar::and([guard, fails])] {
        both.fold(&env, Volatility::Stable);
        assert_eq!(both.eval(&[Value::Boolean(false)], &env), Ok(Value::Boolean(false)));
        assert_eq!(both.test(&[Value::Null], &env), Ok(false));
        assert_eq!(both.test(&[Value::Boolean(true)], &env), Err(Error::division_by_zero()));
    }
}

#[test]
fn literals_that_read_the_clock_are_stable() {
    for literal in [Scalar::unknown("Today"), Scalar::text("now")] {
        let date = cast(literal, &Type::Date, CastContext::Explicit).unwrap();
        assert_eq!(date.volatility(), Volatility::Stable);
        assert_eq!(date.eval(&[], &Env::new(86_400_000_000, 0)), Ok(Value::Date(1)));
    }
}

#[test]
fn the_deepest_expression_fits_the_stack() {
    let deeper = |sum| operator("+", vec![sum, Scalar::int4(1)]);
    let sum = (1..DEPTH_MAX).fold(Scalar::int4(1), |sum, _| deeper(sum).unwrap());
    assert_eq!(deeper(sum.clone()).unwrap_err().code, code::STATEMENT_TOO_COMPLEX);
    assert_eq!(sum.eval(&[], &Env::default()), Ok(Value::Integer(DEPTH_MAX as i32)));
    assert!(sum.to_string().ends_with("+ 1) + 1)"));
}

#[test]
fn folding_indexes_constant_lists() {
    let (value, items) =
        (Scalar::column(0, Type::Int4), Vec::from_iter((0..20).rev().map(Scalar::int4)));
    let all = quantified("<>", value.clone(), array(items.clone(), None).unwrap(), true);
    for mut test in [in_list(value, items).unwrap(), all.unwrap()] {
        test.fold(&Env::default(), Volatility::Immutable);
        assert!(matches!(
            test.kind,
            Kind::InList { set: Some(_), .. } | Kind::Quantified { set: Some(_), .. }
        ));
    }
}

#[test]
fn the_expressions_of_a_plan_share_a_limit_on_folding() {
    let large = call("repeat", vec![Scalar::text("x"), Scalar::int4(1_000_000)]).unwrap();
    let mut computed = 0;
    let folded = std::iter::repeat_n(large, 100).filter_map(|mut it| {
        it.fold_counting(&Env::default(), Volatility::Immutable, &mut computed);
        it.as_constant().map(|_| ())
    });
    assert_eq!(folded.count(), 68);
}

fn collation_key(collation: &str, text: &str) -> String {
    Collation::find(collation).unwrap().key(text).unwrap()
}

#[test]
fn collation_keys_have_the_order_of_the_databases() {
    for (collation, ascending) in [
        ("iso14651", "1-1|11|2 A|2a|ab|a c|apple|Apple|Äpple|Banana|zebra|Ωμέγα|яблоко|中"),
        ("und-x-icu", "1-1|11|2 A|2a|a c|ab|apple|Apple|Äpple|Banana|zebra|Ωμέγα|яблоко|中"),
        ("utf8mb4_general_ci", "a\n|a \n|A|a b|Äb|B|_"),
        ("utf8mb4_0900_ai_ci", "_|A|a\n|a |a b|Äb|B"),
        ("utf8mb4_bin", "B|a\n|a|a b"),
    ] {
        let keys: Vec<_> = ascending.split('|').map(|it| collation_key(collation, it)).collect();
        assert!(keys.is_sorted_by(|a, b| a < b), "{collation}");
    }
}

#[test]
fn texts_that_a_collation_calls_equal_have_one_key() {
    for (collation, one, other) in [
        ("utf8mb4_general_ci", "São Paulo ", "SAO PAULO"),
        ("utf8mb4_uca1400_ai_ci", "Straße ", "STRASSE"),
        ("latin1_swedish_ci", "Müller", "MYLLER"),
        ("utf8mb3_bin", "a  ", "a"),
    ] {
        assert_eq!(collation_key(collation, one), collation_key(collation, other), "{collation}");
    }
}

#[test]
fn no_collation_or_weight_is_guessed() {
    assert_eq!(Collation::find("utf8mb4_turkish_ci"), None);
    assert_eq!(Collation::find("iso14651").unwrap().key("e\u{301}"), None);
}

fn random_value(ty: &Type, random: &Env) -> Value {
    let bits = random.random();
    let number = bits.cast_signed() >> (random.random() % 64);
    match ty {
        _ if bits.is_multiple_of(11) => Value::Null,
        Type::Int8 => Value::Bigint(number),
        Type::Float8 if bits.is_multiple_of(97) => Value::Double(f64::INFINITY),
        Type::Float8 if bits.is_multiple_of(5) => Value::Double(f64::from_bits(bits)),
        Type::Float8 => Value::Double((number >> 20) as f64 / 100.0),
        _ => {
            let factor = if bits.is_multiple_of(13) { 1 << 40 } else { 1 };
            let scale = (random.random() % 21) as i32;
            Value::decimal(Decimal::new(i128::from(number) * factor, scale))
        }
    }
}

#[test]
fn a_running_aggregate_has_the_results_of_the_stored_state() {
    for seed in 0..300 {
        let random = Env::new(0, seed);
        let ty = [Type::Int8, Type::Float8, Type::NUMERIC][seed as usize % 3].clone();
        let name = ["sum", "avg", "count", "variance"][seed as usize / 3 % 4];
        let (function, _) = aggregate(name, vec![Scalar::column(0, ty.clone())]).unwrap();
        let (mut running, mut state) = (Running::default(), Value::Null);
        let mut rows: Vec<(Value, i64)> = Vec::new();
        for step in 0..30 {
            let (value, weight) = match rows.pop_if(|_| random.random().is_multiple_of(4)) {
                Some((value, weight)) => (value, -weight),
                None => {
                    let weight = [1, 1, 3, 1 << 35][random.random() as usize % 4];
                    rows.push((random_value(&ty, &random), weight));
                    rows[rows.len() - 1].clone()
                }
            };
            function.accumulate(&mut running, std::slice::from_ref(&value), weight);
            function.add(&mut state, &[value], weight);
            if step % 10 == 9 {
                let result = function.finish(running.state());
                assert_eq!(result, function.finish(&state), "seed {seed}");
            }
        }
    }
}

#[test]
fn short_numbers_are_read_and_sorted_like_long_ones() {
    for text in ["0", "-0.00", "7.", "-12.50", "007", "999999999999999999", "0.0000000000000001"] {
        let short = read(text, &Type::NUMERIC);
        assert_eq!(short.numeric(), &text.parse::<Decimal>().unwrap());
        let long = Value::decimal(short.numeric().with_scale(40).unwrap());
        let [mut short_key, mut long_key] = [Vec::new(), Vec::new()];
        sort_key(&short, &Type::NUMERIC, false, false, &mut short_key);
        sort_key(&long, &Type::NUMERIC, false, false, &mut long_key);
        assert_eq!(short_key, long_key, "{text}");
    }
    for text in ["", "-", ".", "-.", "1.2.3", "1-"] {
        from_text(text, &Type::NUMERIC, &Env::default()).unwrap_err();
    }
}
