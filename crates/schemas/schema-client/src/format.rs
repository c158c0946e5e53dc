//! The formats of keys and values.

/// How a key or value is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Binary,
    Json,
    /// The text itself, without quotes.
    Text,
    Avro,
    JsonSchema,
    Protobuf,
}

impl Format {
    const ALL: [(&'static str, Self); 6] = [
        ("BINARY", Self::Binary),
        ("JSON", Self::Json),
        ("STRING", Self::Text),
        ("AVRO", Self::Avro),
        ("JSONSCHEMA", Self::JsonSchema),
        ("PROTOBUF", Self::Protobuf),
    ];

    pub fn named(name: &str) -> Option<Self> {
        let mut all = Self::ALL.into_iter();
        all.find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, format)| format)
    }

    pub fn name(self) -> &'static str {
        Self::ALL.into_iter().find(|(_, format)| *format == self).map_or("", |(name, _)| name)
    }

    pub fn has_schema(self) -> bool {
        matches!(self, Self::Avro | Self::JsonSchema | Self::Protobuf)
    }
}

/// Leaves out the space between the parts of valid JSON.
pub fn compact(json: &str) -> String {
    let mut compact = Vec::with_capacity(json.len());
    schema::json::compact_into(json, &mut compact);
    // Only ASCII was left out.
    String::from_utf8(compact).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::compact;

    #[test]
    fn only_space_between_parts_goes() {
        let json = "{ \"a b\" : [ 1 ,\n \" \\\" } \" ] }";
        assert_eq!(compact(json), "{\"a b\":[1,\" \\\" } \"]}");
    }
}
