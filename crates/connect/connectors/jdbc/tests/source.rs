//! Rows of a file of SQLite, which needs no server, as records.

use std::collections::BTreeMap;

use connector::{Error, Outcome, Settings, SourceOffsets, SourceRecord, SourceTask};
use convert::java_text;
use env::{Env, OsOptions, TempDir};
use rusqlite::Connection;

struct Shop {
    env: Env,
    folder: TempDir,
    database: Connection,
}

impl Shop {
    fn new(statements: &str) -> Self {
        let folder = TempDir::new().expect("a folder");
        let database = Connection::open(folder.path().join("shop.db")).expect("a database");
        database.execute_batch(statements).expect("they are good");
        Shop { env: Env::os(&OsOptions::default()).expect("threads start"), folder, database }
    }

    fn settings(&self, more: &[(&str, &str)]) -> Settings {
        let url = format!("jdbc:sqlite:{}/shop.db", self.folder.path().display());
        let common =
            [("connection.url", &*url), ("topic.prefix", "shop-"), ("poll.interval.ms", "1")];
        let all = common.iter().chain(more);
        let all = all.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        Settings::from(all.collect::<BTreeMap<_, _>>())
    }

    async fn start(&self, more: &[(&str, &str)], offsets: SourceOffsets) -> Box<dyn SourceTask> {
        let source = connector_jdbc::plugins(&self.env).remove(0).into_source().expect("a source");
        assert_eq!(source.validate(&self.settings(more)), []);
        source.start(self.settings(more), offsets).await.expect("it starts")
    }
}

/// Topics and values, and where a task would go on.
fn told(records: &[SourceRecord]) -> (Vec<String>, SourceOffsets) {
    let text = |record: &SourceRecord| {
        format!("{} {}", record.record.topic, java_text(&record.record.value))
    };
    let places = records.iter();
    let places = places.map(|at| ((*at.source_partition).clone(), (*at.source_offset).clone()));
    (records.iter().map(text).collect(), SourceOffsets::new(places.collect()))
}

#[test]
fn a_counter_tells_what_is_new() {
    let shop = Shop::new(
        "CREATE TABLE orders (id INTEGER PRIMARY KEY, item TEXT, price DECIMAL(8, 2), at DATETIME);
         INSERT INTO orders VALUES (1, 'pear', 1.5, 1500000000000), (2, NULL, 2, '2020-01-02 03:04:05')",
    );
    let mode = [("mode", "incrementing")];
    shop.env.block_on(async {
        let mut task = shop.start(&mode, SourceOffsets::default()).await;
        let (records, offsets) = told(&task.poll().await.expect("rows"));
        assert_eq!(
            records,
            [
                "shop-orders Struct{id=1,item=pear,price=1.50,at=Fri Jul 14 02:40:00 UTC 2017}",
                "shop-orders Struct{id=2,price=2.00,at=Thu Jan 02 03:04:05 UTC 2020}"
            ]
        );
        shop.database.execute_batch("INSERT INTO orders (item) VALUES ('plum')").expect("a row");
        let (records, _) = told(&task.poll().await.expect("a row"));
        assert_eq!(records, ["shop-orders Struct{id=3,item=plum}"]);
        task.stop().await;
        // Another task goes on after what was safe.
        let mut task = shop.start(&mode, offsets).await;
        assert_eq!(
            told(&task.poll().await.expect("a row")).0,
            ["shop-orders Struct{id=3,item=plum}"]
        );
    });
}

#[test]
fn of_several_rows_with_one_time_none_is_missed() {
    let shop = Shop::new(
        "CREATE TABLE a (name TEXT, changed DATETIME NOT NULL);
         INSERT INTO a VALUES ('a', '2020-01-01 00:00:01'), ('b', '2020-01-01 00:00:02'),
             ('c', '2020-01-01 00:00:02'), ('d', '2020-01-01 00:00:03')",
    );
    let mode =
        [("mode", "timestamp"), ("timestamp.column.name", "changed"), ("batch.max.rows", "3")];
    let names = |records: &[SourceRecord]| {
        let name = |record: &SourceRecord| {
            java_text(&connector::Data::plain(record.record.value.field("name").unwrap().0.clone()))
        };
        records.iter().map(name).collect::<String>()
    };
    shop.env.block_on(async {
        let mut task = shop.start(&mode, SourceOffsets::default()).await;
        let records = task.poll().await.expect("rows");
        assert_eq!(names(&records), "ab");
        // A crash after `b` must not lose `c`, which has the same time.
        let mut again = shop.start(&mode, told(&records).1).await;
        assert_eq!(names(&again.poll().await.expect("rows")), "bc");
        assert_eq!(names(&again.poll().await.expect("rows")), "d");
        assert_eq!(names(&task.poll().await.expect("rows")), "c");
        let last = task.poll().await.expect("rows");
        assert_eq!(names(&last), "d");
        shop.database
            .execute_batch(
                "INSERT INTO a VALUES ('old', '2020-01-01'), ('e', '2020-01-01 00:00:04')",
            )
            .expect("rows");
        assert_eq!(names(&task.poll().await.expect("rows")), "e");
        let mut later = shop.start(&mode, told(&last).1).await;
        assert_eq!(names(&later.poll().await.expect("rows")), "e");
    });
}

#[test]
fn a_query_and_whole_tables_are_read_again_and_again() {
    let shop = Shop::new(
        "CREATE TABLE a (id INTEGER PRIMARY KEY, x); CREATE TABLE b (y); CREATE VIEW v AS SELECT 1;
         INSERT INTO a (x) VALUES ('1'), ('2'); INSERT INTO b VALUES ('z')",
    );
    shop.env.block_on(async {
        let query = [
            ("mode", "incrementing"),
            ("incrementing.column.name", "id"),
            ("query", "SELECT id, x AS it FROM a WHERE x > '1';"),
        ];
        let mut task = shop.start(&query, SourceOffsets::default()).await;
        assert_eq!(told(&task.poll().await.expect("a row")).0, ["shop- Struct{id=2,it=2}"]);
        let bulk = [("mode", "bulk"), ("table.blacklist", "a")];
        let mut task = shop.start(&bulk, SourceOffsets::default()).await;
        for _ in 0..2 {
            assert_eq!(told(&task.poll().await.expect("a row")).0, ["shop-b Struct{y=z}"]);
        }
    });
}

#[test]
fn tables_that_cannot_be_followed_are_named() {
    let shop = Shop::new("CREATE TABLE a (x INTEGER, changed DATETIME)");
    shop.env.block_on(async {
        for (more, expected) in [
            (vec![("mode", "incrementing")], "has no auto-increment column"),
            (vec![("mode", "incrementing"), ("incrementing.column.name", "x")], "is nullable"),
            (vec![("mode", "incrementing"), ("incrementing.column.name", "no")], "no column no"),
            (vec![("mode", "bulk"), ("table.whitelist", "b")], "no matching table exists yet"),
        ] {
            let mut task = shop.start(&more, SourceOffsets::default()).await;
            let error = task.poll().await.expect_err("it cannot work");
            assert!(error.to_string().contains(expected), "{error}");
            assert_eq!(matches!(error, Error::Retry(_)), expected.ends_with("yet"));
            // It says the same again, and does not wait for ever.
            assert_eq!(task.poll().await.expect_err("as before").to_string(), error.to_string());
        }
    });
}

#[test]
fn the_test_of_a_connection_shows_rows() {
    let shop = Shop::new("CREATE TABLE a (x TEXT); INSERT INTO a VALUES ('1')");
    shop.env.block_on(async {
        let source = connector_jdbc::plugins(&shop.env).remove(0).into_source().expect("a source");
        let settings = shop.settings(&[("mode", "bulk")]);
        let report = source.test(&settings).await;
        assert!(report.passed(), "{report:?}");
        assert_eq!(java_text(&report.samples[0].value), "Struct{x=1}");
        assert_eq!(source.recommend("table.whitelist", &settings).await.expect("tables"), ["a"]);
        let wrong =
            shop.settings(&[("mode", "bulk"), ("connection.url", "jdbc:sqlite:/no/file.db")]);
        let report = source.test(&wrong).await;
        assert_eq!(report.steps[0].outcome, Outcome::Bad);
    });
}

#[test]
fn patterns_choose_tables_and_their_columns() {
    let shop = Shop::new(
        "CREATE TABLE a1 (x INTEGER NOT NULL); CREATE TABLE a2 (x); CREATE TABLE b (x);
         CREATE VIEW v AS SELECT 'seen' AS x;
         INSERT INTO a1 VALUES (1), (2); INSERT INTO a2 VALUES (3); INSERT INTO b VALUES (4)",
    );
    let patterns = vec![
        ("mode", "incrementing"),
        ("table.include.list", "a\\d"),
        ("table.exclude.list", ".*2"),
        ("incrementing.column.mapping", "a.*:x"),
        ("incrementing.initial", "1"),
    ];
    let views = vec![("mode", "bulk"), ("table.types", "VIEW")];
    shop.env.block_on(async {
        let mut task = shop.start(&patterns, SourceOffsets::default()).await;
        assert_eq!(told(&task.poll().await.expect("a row")).0, ["shop-a1 Struct{x=2}"]);
        shop.database.execute_batch("INSERT INTO a1 VALUES (5)").expect("a row");
        assert_eq!(told(&task.poll().await.expect("a row")).0, ["shop-a1 Struct{x=5}"]);
        let mut task = shop.start(&views, SourceOffsets::default()).await;
        assert_eq!(told(&task.poll().await.expect("a row")).0, ["shop-v Struct{x=seen}"]);
    });
}

#[test]
fn a_limit_does_not_end_a_page_between_rows_with_one_time() {
    let shop = Shop::new(
        "CREATE TABLE a (name TEXT, at DATETIME NOT NULL); INSERT INTO a VALUES
         ('a', '2020-01-01'), ('b', '2020-01-01'), ('c', '2020-01-01'), ('last', '2020-01-02')",
    );
    let mode =
        [("mode", "timestamp"), ("timestamp.column.name", "at"), ("query.suffix", "limit 2")];
    shop.env.block_on(async {
        let mut task = shop.start(&mode, SourceOffsets::default()).await;
        let mut rows: Vec<String> = Vec::new();
        while !rows.iter().any(|row| row.contains("last")) {
            rows.extend(told(&task.poll().await.expect("rows")).0);
        }
        assert_eq!(rows.len(), 4, "{rows:?}");
    });
}

#[test]
fn a_table_that_may_have_been_reloaded_is_a_warning() {
    let table = "CREATE TABLE a (id INTEGER PRIMARY KEY); INSERT INTO a VALUES";
    let shop = Shop::new(&format!("{table} (1), (2)"));
    shop.env.block_on(async {
        let mut task = shop.start(&[("mode", "incrementing")], SourceOffsets::default()).await;
        let warnings = task.warnings().expect("warnings");
        task.poll().await.expect("rows");
        assert!(warnings.entries().is_empty());
        let reload = format!("BEGIN; DROP TABLE a; {table} (2), (3); COMMIT");
        shop.database.execute_batch(&reload).expect("a new table");
        task.poll().await.expect("a checkpoint");
        assert!(warnings.entries()["origin:a"].contains("rows up to 2 are missed"));
    });
}
