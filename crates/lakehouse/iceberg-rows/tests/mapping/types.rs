//! Declared types, inference from several records, and changes of type that keep one column.

use super::*;

impl Lake {
    pub(super) fn make_legacy(&mut self) {
        self.properties.remove("ottla.layout");
        let key = self.properties.remove("ottla.key.ids").unwrap_or_default();
        self.properties.insert("ottla.key.columns".to_owned(), key);
    }

    fn type_of(&self, column: &str) -> String {
        self.schema.find(column).map(|it| it.ty.to_string()).unwrap_or_default()
    }
}

#[test]
fn a_fraction_widens_whole_numbers_unless_that_would_round_them() {
    let mut lake = Lake::default();
    lake.show(b"", br#"{"price":10,"id":9007199254740993}"#);
    assert_eq!(lake.show(b"", br#"{"price":10.5}"#), "price=Float64(10.5)");
    for value in
        [r#"{"id":1.5}"#, r#"{"price":9007199254740993}"#, r#"{"price":1.000000000000000001}"#]
    {
        starts(lake.show(b"", value.as_bytes()), "Bad(field ");
    }
}

#[test]
fn a_value_of_another_type_is_converted_exactly_or_its_record_is_bad() {
    let mut lake = Lake::default();
    lake.show(b"", br#"{"price":10,"name":"tea","hot":true}"#);
    let found = lake.show(b"", br#"{"price":"12","name":7,"hot":"false"}"#);
    assert_eq!(found, "price=12 name=7 hot=Boolean(false)");
    assert_eq!(lake.show(b"", br#"{"price":"12.5"}"#), "price=Float64(12.5)");
    starts(lake.show(b"", br#"{"price":"n/a"}"#), "Bad(field price has a value that does not fit");
    starts(lake.show(b"", br#"{"hot":1}"#), "Bad(field hot");
}

#[test]
fn a_new_column_holds_all_sampled_values() {
    for (values, expected) in [
        (["1", r#""12""#], "long"),
        (["1", r#""1.5""#], "double"),
        (["0.10000000000000001", "5e-324"], "double"),
        ([r#""1""#, r#""12""#], "string"),
        (["1", r#""007""#], "string"),
        (["1.5", "9007199254740993"], "string"),
        (["1", "18446744073709551616"], "string"),
    ] {
        let [first, other] = values.map(|it| Bytes::from(format!(r#"{{"n":{it}}}"#)));
        let mut lake = Lake { neighbors: vec![first.clone(), other.clone()], ..Lake::default() };
        starts(lake.show(b"", &first), "n=");
        starts(lake.show(b"", &other), "n=");
        assert_eq!(lake.type_of("n"), expected, "{values:?}");
    }
}

#[test]
fn a_decimal_without_a_scale_is_a_decimal_unless_its_column_is_text() {
    let decimal = "{'type':'record','name':'VariableScaleDecimal','namespace':'io.debezium.data',\
                   'fields':[{'name':'scale','type':'int'},{'name':'value','type':'bytes'}]}";
    let mut lake = Lake::default();
    lake.show_avro(&[("text", "'string'")], &[0]);
    let fields = [("text", decimal), ("n", "'io.debezium.data.VariableScaleDecimal'")];
    let value = lake.avro(&fields, &[2, 2, 95, 2, 2, 95]);
    starts(lake.show(b"", &value), "text=9.5 n=Bytes");
    assert_eq!([lake.type_of("text"), lake.type_of("n")], ["string", "decimal(38, 20)"]);
}

#[test]
fn a_table_of_the_first_layout_keeps_its_columns_and_types() {
    let mut lake = Lake::default();
    lake.show(b"", br#"{"price":10}"#);
    lake.make_legacy();
    assert_eq!(lake.schema.fields.pop().unwrap().name, "_timestamp");
    let before = lake.schema.clone();
    starts(lake.show(b"", br#"{"price":10.5}"#), "Bad(field price");
    assert_eq!(lake.schema, before);
}

#[test]
fn one_odd_record_does_not_decide_the_format() {
    let neighbors = vec![Bytes::from_static(br#"{"n":1}"#); 2];
    let mut lake = Lake { neighbors, ..Lake::default() };
    starts(lake.show(b"", b"test"), "Bad(");
    assert_eq!(lake.show(b"k", br#"{"n":"?"}"#), "n=?");
    assert_eq!([lake.type_of("n"), lake.type_of("_kafka.key")], ["string", "string"]);
}

#[test]
fn text_gives_way_to_a_subject_or_a_setting() {
    let mut lake = Lake::default();
    assert_eq!(lake.show(b"", b"test"), "value=test");
    lake.has_subject = true;
    assert_eq!(lake.show_avro(&[("value", INT)], &[2]), "value=1");
    assert_eq!(lake.type_of("_value"), "string");

    let mut lake = Lake::default();
    lake.show(b"", b"test");
    lake.options.value_format = Format::Json;
    assert_eq!(lake.show(b"", br#"{"n":1}"#), "n=1");
}

#[test]
fn the_newest_schema_gives_the_types_of_older_records_and_of_json() {
    let mut lake = Lake { has_subject: true, ..Lake::default() };
    let old = lake.avro(&[("a", INT)], &[2]);
    lake.avro(&[("a", "'double'")], &[]);
    assert_eq!(lake.show(b"", &old), "a=Float64(1.0)");
    assert_eq!(lake.show(b"", br#"{"a":2,"b":3}"#), r#"a=Float64(2.0) _rest={"b":3}"#);

    let mut lake = Lake { has_subject: true, ..Lake::default() };
    let old = lake.avro(&[("a", INT)], &[2]);
    lake.avro(&[("a", "'boolean'")], &[]);
    assert_eq!(lake.show(b"", &old), "a=1");
}

#[test]
fn the_newest_schema_reads_records_without_a_schema_id() {
    let mut lake = Lake { has_subject: true, ..Lake::default() };
    let text = "syntax = 'proto3'; message M { int32 a = 1; }";
    let framed = lake.framed(SchemaType::Protobuf, text, &[0, 8, 6]);
    starts(lake.show(b"", b"hi"), "Bad(");
    assert_eq!([lake.show(b"", &[8, 7]), lake.show(b"", &framed)], ["a=7", "a=6"]);

    let mut lake = Lake { has_subject: true, ..Lake::default() };
    lake.avro(&[("a", INT), ("b", "'string'")], &[]);
    assert_eq!(lake.show(b"", b"\0\x06abc"), "a=0 b=abc");
}

#[test]
fn a_date_of_json_schema_is_a_date_unless_its_column_is_text() {
    let dated = "{'properties':{'day':{'type':'string','format':'date'}}}";
    let mut lake = Lake::default();
    let value = lake.framed(SchemaType::Json, dated, br#"{"day":"1970-01-03"}"#);
    assert_eq!(lake.show(b"", &value), "day=2");

    let mut lake = Lake::default();
    for schema in ["{'properties':{'day':{'type':'string'}}}", dated] {
        let value = lake.framed(SchemaType::Json, schema, br#"{"day":"1970-01-03"}"#);
        assert!(lake.show(b"", &value).contains("1970-01-03"));
    }
}

#[test]
fn times_and_decimals_can_be_declared() {
    let mut lake = Lake::default();
    let text = "{'properties':{'at':{'type':'string','format':'date-time'}}}";
    let value = lake.framed(SchemaType::Json, text, br#"{"at":"1970-01-01T01:00:01+01:00"}"#);
    assert_eq!(lake.show(b"", &value), "at=1000000");

    let mut lake = Lake::default();
    lake.options.times = vec!["at".to_owned()];
    lake.options.columns =
        config::iceberg::declared_columns("s timestamp(seconds), d decimal(2,1)").unwrap();
    assert_eq!(lake.show(b"", br#"{"at":2,"S":1.5}"#), "at=2000 S=1500000");
    starts(lake.show(b"", br#"{"d":10}"#), "Bad(field d");
    assert_eq!(lake.show(b"", br#"{"at":"1970-01-01T00:00:01Z"}"#), "at=1000000");
    assert_eq!([lake.type_of("at"), lake.type_of("d")], ["timestamptz", "decimal(2, 1)"]);
}

#[test]
fn a_compatible_type_replaces_its_column_at_any_depth() {
    let decimal = |precision: u8, scale: u8| {
        format!(
            "{{'type':'bytes','logicalType':'decimal','precision':{precision},'scale':{scale}}}"
        )
    };
    let list = |item: &str| format!("{{'type':'array','items':{item}}}");
    let mut lake = Lake::default();
    let old = lake.avro(&[("a", &decimal(9, 2)), ("b", &list(INT))], &[2, 7, 2, 2, 0]);
    let Ok(Change::Append(row)) = lake.map(b"", &old) else { panic!("no row") };
    let written = lake.schema.clone();
    lake.show_avro(&[("a", &decimal(12, 4)), ("b", &list("'double'"))], &[2, 7, 0]);
    assert_eq!([lake.type_of("a"), lake.type_of("b")], ["decimal(12, 4)", "list<double>"]);
    let conversion = Conversion::new(&written, &lake.schema, &lake.properties).unwrap();
    assert_eq!(conversion.source().fields, written.fields);
    let row = conversion.apply(row).unwrap();
    assert_eq!(row[..2], [iceberg::value::decimal(700), Value::Array(vec![Value::Float64(1.0)])]);
    assert_eq!(lake.map(b"", &old), Ok(Change::Append(row)));
}

#[test]
fn the_key_identifies_rows_until_a_part_of_it_is_null() {
    let mut lake = Lake::new(Format::Json, Mode::Upsert);
    lake.show(br#"{"id":1}"#, b"{}");
    assert_eq!(lake.schema.identifier_field_ids, [lake.schema.fields[0].id]);
    assert_eq!(lake.show(br#"{"id":null}"#, br#"{"n":1}"#), "n=1");
    assert!(lake.schema.identifier_field_ids.is_empty());
}

#[test]
fn an_earlier_release_cannot_bind_a_new_table() {
    let mut lake = Lake::default();
    lake.show(b"", br#"{"n":1}"#);
    // It does not know this property.
    lake.properties.remove("ottla.layout");
    let bound = Mapper::new(lake.options).bind(&lake.schema, lake.last_id, &lake.properties);
    assert!(bound.unwrap_err().contains("upgrade this broker"));
}

#[test]
fn hidden_fractions_of_the_first_layout_are_found_and_recovered() {
    let mut lake = Lake::default();
    lake.show(b"", br#"{"price":10,"n":1}"#);
    let hides = |lake: &Lake, nulls: u64| {
        let field_id = lake.schema.find("_rest").unwrap().id;
        let stats =
            iceberg::ColumnStats { field_id, null_count: Some(nulls), ..Default::default() };
        let file =
            iceberg::DataFile { record_count: 2, columns: vec![stats], ..Default::default() };
        iceberg_rows::may_hide_fractions(&lake.schema, &lake.properties, std::iter::once(&file))
    };
    assert!(!hides(&lake, 1));
    lake.make_legacy();
    assert!(hides(&lake, 1) && !hides(&lake, 2));

    // As an earlier release has written a fraction.
    let is_rest = |it: &Field| (it.name == "_rest").then(|| Value::text(r#"{"price":10.5}"#));
    let row = lake.schema.fields.iter().map(|it| is_rest(it).unwrap_or(Value::Null)).collect();
    lake.options.columns =
        config::iceberg::declared_columns("price double, n date, new int").unwrap();
    let mut mapper = Mapper::new(lake.options);
    mapper.bind(&lake.schema, lake.last_id, &lake.properties).unwrap();
    let Err(Unmapped::Evolve(next)) = mapper.declare() else { panic!("no change") };
    assert_eq!(next.schema.fields[1..], lake.schema.fields[1..]);
    let conversion = Conversion::new(&lake.schema, &next.schema, &next.properties).unwrap();
    let row = conversion.apply(row).unwrap();
    assert_eq!(row[0], Value::Float64(10.5));
    assert!(!mapper.has_rest(&row));
}

#[test]
fn an_unknown_layout_stops_the_table() {
    let mut lake = Lake::default();
    lake.show(b"", br#"{"n":1}"#);
    lake.properties.insert("ottla.layout".to_owned(), "3".to_owned());
    let bound = Mapper::new(lake.options).bind(&lake.schema, lake.last_id, &lake.properties);
    assert!(bound.unwrap_err().contains("ottla.layout=3"));
}

#[test]
fn a_declared_type_that_cannot_apply_is_reported() {
    let warning = |lake: &Lake, declared: &str| {
        let columns = config::iceberg::declared_columns(declared).unwrap();
        let mut mapper = Mapper::new(Options { columns, ..lake.options.clone() });
        mapper.pin(Vec::from_iter(lake.schema.find("day").map(|it| it.id)));
        mapper.bind(&lake.schema, lake.last_id, &lake.properties).unwrap();
        assert_eq!(mapper.declare(), Ok(()), "{declared}");
        mapper.unapplied_columns().unwrap_or_default()
    };
    let mut lake = Lake::new(Format::Json, Mode::Upsert);
    lake.show(br#"{"id":1}"#, br#"{"id":1,"day":"2026-01-01","o":{"n":1}}"#);
    assert_eq!(warning(&lake, "id int, day string, o json"), "");
    assert!(warning(&lake, "id string").contains("id stays long, as in the records' keys"));
    assert!(warning(&lake, "day date").contains("day stays string, until"));
    assert!(warning(&lake, "o.n int").contains("o.n is not a top-level column"));

    let mut lake = Lake::default();
    lake.show_avro(&[("b", "'bytes'"), ("l", "{'type':'array','items':'int'}")], &[0, 0]);
    let found = warning(&lake, "b string, l json");
    assert!(found.contains("b stays binary") && found.contains("l stays list<int>"), "{found}");
}

#[test]
fn a_declared_column_takes_its_field_in_any_letter_case() {
    let mut lake = Lake::default();
    lake.options.columns = config::iceberg::declared_columns("id long").unwrap();
    assert_eq!(lake.show(b"", br#"{"id":1}"#), "id=1");
    assert_eq!(lake.show(b"", br#"{"Id":2}"#), "id=2");
    assert_eq!(lake.show(b"", br#"{"ID":3,"Id":4}"#), r#"id=3 _rest={"Id":4}"#);
    assert_eq!(lake.show(b"", br#"{"ID":5,"id":6}"#), "id=6 ID_2=5");
}

#[test]
fn an_unfilled_time_partition_and_a_new_unit_are_reported() {
    let warning = |lake: &Lake| {
        let mut mapper = Mapper::new(lake.options.clone());
        mapper.bind(&lake.schema, lake.last_id, &lake.properties).unwrap();
        assert_eq!(mapper.declare(), Ok(()));
        mapper.unapplied_columns().unwrap_or_default()
    };
    let mut lake = Lake::default();
    lake.options.times = vec!["_timestamp".to_owned(), "at".to_owned()];
    lake.show(b"", br#"{"n":1}"#);
    assert!(warning(&lake).ends_with("no record has had a value for at"));
    lake.show(b"", br#"{"at":1700000000}"#);
    assert_eq!(warning(&lake), "");
    lake.options.columns = config::iceberg::declared_columns("at timestamptz(seconds)").unwrap();
    assert!(warning(&lake).contains("earlier rows keep the former unit of at"));
}

#[test]
fn a_time_partition_in_an_undeclared_unit_is_reported() {
    let warning = |columns: &str, at: i64| {
        let mut lake = Lake::default();
        lake.options.times = vec!["at".to_owned()];
        lake.options.columns = config::iceberg::declared_columns(columns).unwrap();
        let json = Bytes::from(format!(r#"{{"at":{at}}}"#));
        lake.show(b"", &json);
        let mut mapper = Mapper::new(lake.options.clone());
        mapper.bind(&lake.schema, lake.last_id, &lake.properties).unwrap();
        let value = Some(&json);
        let record =
            Record { partition: 0, offset: 0, timestamp: -1, key: None, value, headers: &[] };
        while let Err(unmapped) = mapper.map(&record) {
            let Unmapped::NeedsSchema(request) = unmapped else { panic!("{unmapped:?}") };
            mapper.learn(*request, None);
        }
        mapper.unapplied_columns().unwrap_or_default()
    };
    assert!(warning("", 1_700_000_000).contains("at timestamptz(seconds)"));
    assert!(warning("", 1_700_000_000_000_000).contains("at timestamptz(microseconds)"));
    for likely in [0, 1_700_000_000_000, 253_402_300_799_000] {
        assert_eq!(warning("", likely), "");
    }
    assert_eq!(warning("at timestamptz", 1_700_000_000), "");
}
