//! The order of names in Java's `HashMap`. Keys of the offsets topic are JSON that Kafka Connect
//! writes from such maps, and a record replaces an older one only if its key has the same bytes.

use connector::JsonObject;
use serde_json::Value;

/// Writes JSON with all objects in the order in which a `HashMap` of the same fields gives them.
pub(crate) fn to_string(value: &Value) -> String {
    let mut out = String::new();
    write(&mut out, value);
    out
}

fn write(out: &mut String, value: &Value) {
    match value {
        Value::Object(object) => {
            out.push('{');
            for (at, name) in order(object).into_iter().enumerate() {
                out.push_str(if at > 0 { "," } else { "" });
                schema::json::write_text(out, name);
                out.push(':');
                write(out, &object[name]);
            }
            out.push('}');
        }
        Value::Array(values) => {
            out.push('[');
            for (at, value) in values.iter().enumerate() {
                out.push_str(if at > 0 { "," } else { "" });
                write(out, value);
            }
            out.push(']');
        }
        Value::String(text) => schema::json::write_text(out, text),
        Value::Number(number) => match number.as_f64().filter(|_| number.is_f64()) {
            Some(float) => schema::json::write_f64(out, float),
            None => out.push_str(&number.to_string()),
        },
        other => out.push_str(&other.to_string()),
    }
}

fn order(object: &JsonObject) -> Vec<&str> {
    java_compat::hash_map_order(object.keys().map(String::as_str).collect(), |name| name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn fields_stand_where_java_has_them() {
        // What `new ObjectMapper().writeValueAsString(new HashMap<>(...))` prints.
        let value = json!({"topic": "t", "partition": 1, "cluster": "c"});
        assert_eq!(super::to_string(&value), r#"{"cluster":"c","partition":1,"topic":"t"}"#);
        let value =
            json!(["x", {"lsn_proc": 1, "lsn": 2, "txId": 3, "ts_usec": 4, "lsn_commit": 5}]);
        let text = r#"["x",{"lsn_proc":1,"lsn_commit":5,"lsn":2,"txId":3,"ts_usec":4}]"#;
        assert_eq!(super::to_string(&value), text);
        let names =
            ["ts_sec", "file", "pos", "row", "event", "server_id", "gtids", "transaction_id"];
        let value = serde_json::Value::Object(
            names.map(|name| (name.to_owned(), 1.into())).into_iter().collect(),
        );
        let order = super::order(value.as_object().expect("it is one"));
        assert_eq!(order.join(" "), "transaction_id ts_sec file pos gtids row event server_id");
    }
}
