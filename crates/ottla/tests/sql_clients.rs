//! The SQL shell and the console's SQL API against a node.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Command, Output};

use serde_json::{Value, json};

use crate::process::{BINARY, Process};

const SCRIPT: &str = "\
CREATE STREAM sales (item STRING) WITH (kafka_topic='sales', partitions=1, value_format='JSON');
CREATE TABLE per_item AS SELECT item, COUNT(*) AS n FROM sales GROUP BY item;
INSERT INTO sales VALUES ('fig'); INSERT INTO sales VALUES ('\u{1b}[2J');
";

/// Runs `ottla sql`, and returns its exit status and all its output.
fn shell(node: &Process, words: &[&str]) -> (Option<i32>, String) {
    let url = format!("127.0.0.1:{}", node.sql_port.expect("SQL is served"));
    let output = Command::new(BINARY).args(["sql", &url]).args(words).output().expect("it runs");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
    (output.status.code(), text)
}

fn ksql(node: &Process, script: &str) -> (Option<i32>, String) {
    shell(node, &["--dialect", "ksql", "-e", script])
}

fn get(node: &Process, target: &str) -> Value {
    let mut socket = TcpStream::connect(("127.0.0.1", node.console_port)).expect("the console");
    write!(socket, "GET /api/{target} HTTP/1.0\r\nHost: localhost\r\n\r\n").expect("sent");
    let mut response = String::new();
    socket.read_to_string(&mut response).expect("a response");
    serde_json::from_str(response.split_once("\r\n\r\n").expect("a body").1).expect("JSON")
}

/// A console asks the server that `console.sql.url` names, not its node's.
#[test]
fn a_console_says_when_its_sql_server_is_something_else() {
    let other = Process::start("sql-clients-other");
    let url = format!("console.sql.url=http://127.0.0.1:{}\n", other.schemas_port);
    let node = Process::start_with(
        "sql-clients-url",
        &format!("ksql.listeners=http://127.0.0.1:0\n{url}"),
    );
    let message = get(&node, "sql")["message"].to_string();
    assert!(
        message.contains(&format!("{} did not respond like a SQL", other.schemas_port)),
        "{message}"
    );
}

#[test]
fn the_shell_runs_scripts_and_the_console_shows_what_they_made() {
    let node = Process::start_with("sql-clients", "ksql.listeners=http://127.0.0.1:0\n");
    // As Notepad saves it.
    let (file, text) = (node.folder.join("script.sql"), SCRIPT.replace('\n', "\r\n"));
    let utf16 = "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(u16::to_le_bytes);
    std::fs::write(&file, utf16.collect::<Vec<_>>()).expect("written");
    let (status, output) = shell(&node, &["--dialect", "ksql", "-f", &file.to_string_lossy()]);
    assert_eq!(status, Some(0), "{output}");
    let (_, rows) = ksql(&node, "SELECT * FROM sales");
    assert!(rows.contains("|fig ") && rows.contains("|\\u{1b}[2J "), "{rows}");
    let (status, output) =
        ksql(&node, "SHOW STREAMS;\nSELECT itme FROM sales; DROP TABLE per_item;");
    assert!(status == Some(1) && output.contains("Line: 2, Col: 8"), "{output}");

    let standard = ["--output", "json", "-e", "SELECT 2 ^ 3 > 7 AS more"];
    assert_eq!(shell(&node, &standard).1.trim(), r#"{"more":true}"#);

    let query = |sql: &str| get(&node, &format!("sql/query?limit=1&sql={}", web::url::encode(sql)));
    let first = json!([{"columns": ["item"]}, {"row": {"columns": ["fig"]}}]);
    assert_eq!(
        query("SELECT * FROM sales"),
        json!({"output": first, "end": "stopped at the limit of 1 rows"})
    );
    let message = query("SELECT * FROM sales EMIT CHANGES")["message"].to_string();
    assert!(message.contains("set dialect to ksql"), "{message}");
    let message = query("SELECT 1;\nSELECT nope")["message"].to_string();
    assert!(message.contains("Statement 2, at line 2: column"), "{message}");
    assert_eq!(query("SHOW TABLES; /**/ drop table per_item")["error_code"], 400);
    let running = &get(&node, "sql")["queries"][0];
    assert_eq!(
        (&running["source_topics"], &running["sink_topics"]),
        (&json!(["sales"]), &json!(["PER_ITEM"]))
    );
}

#[test]
fn a_script_is_standard_sql_and_changes_nothing_if_it_is_for_ksqldb_or_its_block_fails() {
    let node = Process::start_with("sql-clients-standard", "ksql.listeners=http://127.0.0.1:0\n");
    let script = "CREATE TABLE menu (item text PRIMARY KEY, cents int);
        BEGIN; INSERT INTO menu VALUES ('tea', 120), ('fig', NULL); COMMIT; TABLE menu ORDER BY 1";
    let printed = "CREATE TABLE\nBEGIN\nINSERT 0 2\nCOMMIT\n item | cents \n------+-------\n \
                   fig  |      \n tea  |   120\n(2 rows)\n\n";
    assert_eq!(shell(&node, &["-e", script]), (Some(0), printed.to_owned()));
    for (script, cause) in [
        ("DELETE FROM menu;\nPRINT menu;", "line 2: this statement is in ksqlDB's language"),
        ("DELETE FROM menu; CREATE STREAM s WITH (KAFKA_TOPIC='menu');", "--dialect ksql"),
        ("BEGIN; DELETE FROM menu; INSERT INTO menu VALUES (NULL, 1); COMMIT;", "not-null"),
        ("BEGIN; DELETE FROM menu;", "rolled back"),
        ("DELETE FROM menu; SELECT 1; INSERT INTO menu VALUES (NULL, 1);", "not-null"),
    ] {
        let (status, output) = shell(&node, &["-e", script]);
        assert!(status == Some(1) && output.contains(cause), "{script}: {output}");
        let (_, count) = shell(&node, &["--format", "json", "-e", "SELECT count(*) FROM menu"]);
        assert_eq!(count, "{\"count\":2}\n", "{script}");
    }
    let script = "DELETE FROM menu; INSERT INTO menu VALUES ('a', 1); \
                  SELECT count(*) n, 0.1::real n, $${\"a\":1}$$::jsonb FROM menu";
    let (_, rows) = shell(&node, &["--format", "json", "-d", "x=1", "-e", script]);
    assert!(rows.ends_with("{\"n\":1,\"n_1\":0.1,\"jsonb\":{\"a\": 1}}\n"), "{rows}");
}

fn node_with_rules(name: &str, rules: &Value) -> Process {
    let node = Process::start_with(name, "ksql.listeners=http://127.0.0.1:0\n");
    let body = json!({"defaultRuleSet": {"domainRules": rules}}).to_string();
    let mut socket = TcpStream::connect(("127.0.0.1", node.schemas_port)).expect("the registry");
    let head = "PUT /config HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json";
    write!(socket, "{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).expect("sent");
    socket.read_to_string(&mut String::new()).expect("a response");
    node
}

fn write_record(node: &Process, value: &str) -> Output {
    Command::new(BINARY)
        .args(["record", "write", "s", value, "--value-schema"])
        .args(["--server", &format!("127.0.0.1:{}", node.port)])
        .args(["--schema-registry", &format!("http://127.0.0.1:{}", node.schemas_port)])
        .output()
        .expect("it runs")
}

#[test]
fn statements_queries_and_commands_apply_conditions_and_transforms() {
    let rules = json!([
        {"name": "good", "type": "CEL_FIELD", "kind": "CONDITION", "mode": "WRITE",
         "expr": "value != 'bad' && value != 'late!'"},
        {"name": "loud", "type": "CEL_FIELD", "kind": "TRANSFORM", "mode": "WRITE",
         "expr": "typeName == 'STRING' ; value + '!'"},
    ]);
    let node = node_with_rules("sql-clients-cel", &rules);
    let streams = "SET 'auto.offset.reset' = 'earliest'; \
        CREATE STREAM s (a STRING) WITH (kafka_topic='s', partitions=1, value_format='AVRO'); \
        CREATE STREAM t WITH (dead_letter_topic='rejects') AS SELECT * FROM s; \
        INSERT INTO s VALUES ('late'); \
        INSERT INTO s VALUES ('one'); SELECT * FROM t EMIT CHANGES LIMIT 1;";
    let tables = "CREATE TABLE people (id int PRIMARY KEY, a text) WITH (format = 'avro'); \
        INSERT INTO people VALUES (1, 'two') ON CONFLICT DO NOTHING; SELECT a FROM people;";
    for (dialect, script, expected) in [
        ("ksql", streams, "one!!"),
        ("postgres", tables, "two!"),
        ("ksql", "INSERT INTO s VALUES ('bad');", "rule 'good' failed"),
        ("postgres", "UPDATE people SET a = 'bad';", "rule 'good' failed"),
    ] {
        let (_, output) = shell(&node, &["--dialect", dialect, "-e", script]);
        assert!(output.contains(expected), "{script}: {output}");
    }
    let rejected = write_record(&node, r#"{"A":"bad"}"#);
    let error = String::from_utf8_lossy(&rejected.stderr);
    assert!(!rejected.status.success() && error.contains("rule 'good' failed"), "{error}");
    let written = write_record(&node, r#"{"A":"three"}"#);
    assert!(written.status.success(), "{written:?}");
    let (_, output) = ksql(&node, "SELECT * FROM s;");
    assert!(output.contains("three!") && !output.contains("bad"), "{output}");
}

#[test]
fn no_statement_or_command_skips_the_rule_of_a_schema() {
    let rules = json!([{"name": "pii", "type": "ENCRYPT", "mode": "WRITEREAD"}]);
    let node = node_with_rules("sql-clients-rules", &rules);
    let reads = "CREATE STREAM s (a STRING) WITH (kafka_topic='s', partitions=1, \
                 value_format='AVRO'); SELECT * FROM s;";
    let (status, output) = ksql(&node, reads);
    assert_eq!(status, Some(0), "{output}");
    let table = "CREATE TABLE people (id int PRIMARY KEY, a text) WITH (format = 'avro'); \
                 DELETE FROM people;";
    let (status, output) = shell(&node, &["-e", table]);
    assert_eq!(status, Some(0), "{output}");
    let written = write_record(&node, r#"{"A":null}"#);
    let error = String::from_utf8_lossy(&written.stderr);
    assert!(!written.status.success() && error.contains("'pii'"), "{error}");
    for (dialect, writes) in [
        ("ksql", "INSERT INTO s VALUES ('secret');"),
        ("ksql", "CREATE STREAM t AS SELECT * FROM s;"),
        ("postgres", "INSERT INTO people VALUES (1, 'secret') ON CONFLICT DO NOTHING;"),
        (
            "postgres",
            "CREATE MATERIALIZED VIEW m WITH (format = 'avro') AS \
             SELECT a, count(*) AS n FROM people GROUP BY a;",
        ),
    ] {
        let (status, output) = shell(&node, &["--dialect", dialect, "-e", writes]);
        assert!(status == Some(1) && output.contains("'pii'"), "{output}");
    }
}
