use super::*;

const SESSION: Session<'static> = Session {
    flavor: Flavor::MariaDb,
    database: "shop",
    sql_mode: 0,
    server_charset: Some("cp1251"),
    folds_names: false,
};

fn parsed(sql: &str) -> Statement {
    Statement::parse(sql, &SESSION).expect("parsed")
}

fn id(table: &str) -> TableId {
    ("shop".to_owned(), table.to_owned())
}

/// Runs a script, and shows table `t`: each column with its type and character set, then the key.
fn shown(script: &str, session: &Session<'_>) -> String {
    let mut schemas = Schemas::default();
    for sql in script.split(';') {
        schemas.apply(&Statement::parse(sql, session).expect("parsed"));
    }
    let Some(table) = schemas.tables.get(&id("t")) else { return "unknown".to_owned() };
    let columns = table.columns.iter().map(|column| {
        let mut parts = vec![column.name.clone(), column.type_name.clone()];
        parts.extend(column.charset.clone());
        parts.extend((!column.optional).then(|| "!".to_owned()));
        parts.extend(column.default.as_ref().map(|default| format!("={default}")));
        parts.join(" ")
    });
    format!("{} {:?}", columns.collect::<Vec<_>>().join(", "), table.key())
}

const SCRIPTS: &[(&str, &str)] = &[
    (
        "CREATE TABLE `t` (`id` int(11) NOT NULL AUTO_INCREMENT,
           `price` decimal(10,2) unsigned DEFAULT 3.10 COMMENT 'a, (b)',
           `mood` enum('a','b''c') CHARACTER SET latin1 NOT NULL DEFAULT 'a',
           `twice` int(11) GENERATED ALWAYS AS (`id` * 2) STORED, `flag` bit(20) DEFAULT b'101',
           PRIMARY KEY (`id`), KEY `by_price` (`price`),
           CONSTRAINT `c` FOREIGN KEY (`id`) REFERENCES `other` (`id`) ON DELETE CASCADE
         ) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci",
        r#"id INT !, price DECIMAL UNSIGNED =3.10, mood ENUM latin1 ! =a, twice INT, flag BIT =b'101' ["id"]"#,
    ),
    // Old names refer to the table as it was.
    (
        "CREATE TABLE t (a int KEY, b date); ALTER TABLE t RENAME COLUMN a TO b, RENAME COLUMN b TO a",
        r#"b INT !, a DATE ["b"]"#,
    ),
    (
        "CREATE TABLE t (a int, b int); ALTER TABLE t ADD d int AFTER c, CHANGE a c date, ADD b year FIRST, DROP b",
        "b YEAR, c DATE, d INT []",
    ),
    (
        "CREATE TABLE t (a int); ALTER TABLE t ADD IF NOT EXISTS a date, DROP IF EXISTS b, MODIFY IF EXISTS c int",
        "a INT []",
    ),
    // Character sets are inherited from the server, the database and the table.
    ("CREATE DATABASE shop; CREATE TABLE t (a text)", "a TEXT cp1251 []"),
    ("ALTER DATABASE COLLATE gbk_bin; CREATE TABLE t (a text, b blob)", "a TEXT gbk, b BLOB []"),
    ("CREATE DATABASE IF NOT EXISTS shop CHARSET gbk; CREATE TABLE t (a text)", "a TEXT []"),
    (
        "CREATE TABLE t (a text, b text CHARSET binary) CHARSET latin1;
         ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4; ALTER TABLE t MODIFY a varchar(50)",
        "a VARCHAR utf8mb4, b TEXT binary []",
    ),
    (
        "CREATE TABLE t (a text) CHARSET latin1; ALTER TABLE t ADD b text COLLATE uca1400_ai_ci, ENGINE=x CHARSET ucs2",
        "a TEXT latin1, b TEXT ucs2 []",
    ),
    // Names and types that look like something else.
    (
        "CREATE TABLE t (period char(7), 2nd_try nvarchar(9), vector long varbinary, PERIOD FOR p (a, b))",
        "period CHAR, 2nd_try NVARCHAR utf8, vector LONG VARBINARY []",
    ),
    (
        "CREATE TABLE t (a int NOT NULL REFERENCES d.table (b) ON DELETE SET NULL, b serial, c binary DEFAULT 0x1F)",
        r#"a INT !, b BIGINT UNSIGNED !, c BINARY =x'1f' ["b"]"#,
    ),
    ("CREATE TABLE t (a int, b int NOT NULL, UNIQUE (a), UNIQUE (b))", r#"a INT, b INT ! ["b"]"#),
    ("CREATE TABLE t (a int KEY); DROP INDEX `PRIMARY` ON t", "a INT ! []"),
    (
        "CREATE TABLE t (a int); ALTER TABLE t ADD PARTITION (PARTITION p1 VALUES LESS THAN (20));
         ALTER TABLE t DROP PARTITION a, b; ALTER TABLE t ADD b int PARTITION BY KEY (a)",
        "a INT, b INT []",
    ),
    ("CREATE TABLE u (a int); CREATE TABLE v LIKE u; RENAME TABLE v TO w, shop.w TO t", "a INT []"),
    // What does not fit or is not understood leaves no guess.
    ("CREATE TABLE t (a int); ALTER TABLE t MODIFY b int", "unknown"),
    ("CREATE TABLE t (a int); ALTER TABLE t ADD b enum(0x61)", "unknown"),
    ("CREATE TABLE t (a int); CREATE OR REPLACE TABLE t LIKE other.x", "unknown"),
    ("CREATE TABLE t (a int); CREATE OR REPLACE DATABASE shop", "unknown"),
    ("CREATE TABLE t (a int) SELECT b FROM u", "unknown"),
    ("CREATE TABLE t (a int); SET STATEMENT a=b FOR DROP TABLE IF EXISTS u, t", "unknown"),
];

#[test]
fn statements_are_applied_as_the_server_applies_them() {
    for (script, expected) in SCRIPTS {
        assert_eq!(shown(script, &SESSION), *expected, "{script}");
    }
}

#[test]
fn table_names_follow_lower_case_table_names() {
    let script = "CREATE TABLE t (a int, b int); ALTER TABLE Shop.T MODIFY A int AFTER B";
    assert_eq!(shown(script, &Session { folds_names: true, ..SESSION }), "b INT, A INT []");
    assert_eq!(shown(script, &SESSION), "a INT, b INT []");
}

#[test]
fn the_targets_of_writes_are_found() {
    for (sql, expected) in [
        ("/* x */ REPLACE LOW_PRIORITY INTO p.sums SELECT * FROM t", "p.sums"),
        (
            "UPDATE a x JOIN (b, o.c) USING (id) JOIN (SELECT 1 FROM d) e ON f(1, 2) SET g = 1, h = 2",
            "shop.a shop.b o.c",
        ),
        ("DELETE x FROM a x WHERE id IN (SELECT id FROM b)", "shop.a"),
        ("WITH c AS (SELECT 1) DELETE FROM a ORDER BY b, c", "shop.a"),
        ("LOAD DATA LOCAL INFILE 'f' IGNORE INTO TABLE `t` (a)", "shop.t"),
    ] {
        let Statement::Write(tables) = parsed(sql) else { panic!("{sql}") };
        let tables: Vec<String> = tables.iter().map(|id| format!("{}.{}", id.0, id.1)).collect();
        assert_eq!(tables.join(" "), expected);
    }
    assert!(matches!(parsed("SELECT `o`.`f`(1)"), Statement::Call(database) if database == "o"));
    assert!(matches!(parsed("ANALYZE TABLE t"), Statement::Other));
    assert!(matches!(parsed("CREATE TEMPORARY TABLE t (a int)"), Statement::Other));
}

#[test]
fn only_statements_that_keep_the_columns_allow_a_recovery() {
    for sql in ["ALTER TABLE t ADD INDEX (a), ENGINE=InnoDB", "TRUNCATE t", "DROP TABLE u"] {
        assert!(!parsed(sql).may_change(&id("t")), "{sql}");
    }
    for sql in ["ALTER TABLE t MODIFY a int FIRST", "ALTER TABLE u RENAME t", "DROP SCHEMA shop"] {
        assert!(parsed(sql).may_change(&id("t")), "{sql}");
    }
    let add = parsed("ALTER TABLE t ADD b text, DROP c");
    assert!(!add.may_change_charset(&id("t"), "a") && add.may_change_charset(&id("t"), "C"));
}

#[test]
fn a_corrupt_statement_is_rejected_by_name_or_reports_its_changes() {
    let mut rejected = 0;
    for (script, _) in SCRIPTS {
        for bytes in crate::mutations::mutations(script.as_bytes()).take(400) {
            let mut schemas = Schemas::default();
            for sql in String::from_utf8_lossy(&bytes).split(';') {
                let mut replayed = schemas.clone();
                match Statement::parse(sql, &SESSION) {
                    Ok(statement) => {
                        schemas.apply(&statement).iter().for_each(|it| replayed.replay(it))
                    }
                    Err(error) => rejected += usize::from(sql.starts_with(&error.0)),
                }
                assert_eq!(replayed, schemas, "{sql}");
            }
        }
    }
    assert!(rejected > 100, "only {rejected} corruptions were rejected");
}
