//! Types in table metadata: a primitive type is a string, a nested type an object.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::{Value as Json, json};

use super::{Field, Type};

impl Serialize for Type {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        to_json(self).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Type {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        from_json(&Json::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

fn to_json(ty: &Type) -> Json {
    match ty {
        Type::Struct(fields) => json!({"type": "struct", "fields": fields}),
        Type::List(element) => json!({
            "type": "list",
            "element-id": element.id, "element": element.ty, "element-required": element.required,
        }),
        Type::Map(key, value) => json!({
            "type": "map",
            "key-id": key.id, "key": key.ty,
            "value-id": value.id, "value": value.ty, "value-required": value.required,
        }),
        primitive => primitive.to_string().into(),
    }
}

fn from_json(json: &Json) -> serde_json::Result<Type> {
    let part = |name: &str| -> serde_json::Result<_> {
        let id = i32::deserialize(&json[format!("{name}-id")])?;
        let required = name == "key" || bool::deserialize(&json[format!("{name}-required")])?;
        Ok(Box::new(Field { required, ..Field::optional(id, name, from_json(&json[name])?) }))
    };
    match json["type"].as_str() {
        Some("struct") => Vec::deserialize(&json["fields"]).map(Type::Struct),
        Some("list") => part("element").map(Type::List),
        Some("map") => Ok(Type::Map(part("key")?, part("value")?)),
        _ => json
            .as_str()
            .and_then(Type::primitive)
            .ok_or_else(|| de::Error::custom(format!("unknown type {json}"))),
    }
}
