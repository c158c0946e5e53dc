//! The statements of one `POST /transaction` commit together, or not at all.

use serde_json::{Value as Json, json};

use super::{Api, simulate};

async fn run(api: &Api, statements: &[&str]) -> Json {
    let (status, response) = api.post("/transaction", json!({"statements": statements})).await;
    assert_eq!(status, 200, "{response}");
    response
}

async fn rows(api: &Api) -> Json {
    run(api, &["SELECT n FROM t ORDER BY n"]).await["entities"][0]["rows"].take()
}

#[test]
fn an_error_undoes_the_statements_since_the_last_commit() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        let created =
            run(&api, &["CREATE TABLE t (n int PRIMARY KEY)", "INSERT INTO t VALUES (1)"]).await;
        assert_eq!(created["error"], Json::Null);
        let failing = "INSERT INTO t VALUES (1 / 0)";
        for (statements, index) in [
            (&["DELETE FROM t", failing][..], json!(1)),
            (&["CREATE TABLE u (n int)", "DROP TABLE t", failing], json!(2)),
            (&["DELETE FROM t", "SELECT 1 / 0"], json!(1)),
            (&["ROLLBACK", "DELETE FROM t"], json!(0)),
            (&["DELETE FROM t", "PAUSE ALL"], json!(1)),
            (&["DELETE FROM t", "BEGIN"], Json::Null),
        ] {
            let response = run(&api, statements).await;
            assert_eq!(response["error"]["index"], index, "{response}");
            assert_eq!(response["error"]["isRolledBack"], true, "{response}");
            assert_eq!(rows(&api).await, json!(["[1]"]), "{statements:?}");
        }
        assert_ne!(run(&api, &["TABLE u"]).await["error"], Json::Null);
        for lone in ["BEGIN", "COMMIT", "ROLLBACK"] {
            let (_, error) =
                api.refusal("/ksql", json!({"ksql": lone, "dialect": "postgres"})).await;
            assert!(error.contains("a transaction ends with its request"), "{error}");
        }
        let block = ["BEGIN", "INSERT INTO t VALUES (2)", "COMMIT", "DELETE FROM t", failing];
        assert_eq!(run(&api, &block).await["entities"].as_array().unwrap().len(), 3);
        assert_eq!(rows(&api).await, json!(["[1]", "[2]"]));
    });
}
