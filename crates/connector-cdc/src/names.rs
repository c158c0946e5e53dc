//! Names of topics and schemas, made of names in a database.

use connector::SettingError;

/// What becomes of characters that Avro does not allow in a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Adjustment {
    None,
    /// They become `_`.
    Avro,
    /// They become `_u` and their code.
    AvroUnicode,
}

impl Adjustment {
    pub(crate) fn read(text: &str) -> Result<Self, SettingError> {
        Ok(match text.to_ascii_lowercase().as_str() {
            "avro" => Adjustment::Avro,
            "avro_unicode" => Adjustment::AvroUnicode,
            _ => Adjustment::None,
        })
    }

    /// The name of a schema; dots separate its parts.
    pub(crate) fn schema_name(self, name: &str) -> String {
        self.adjust(name, true)
    }

    /// The name of a field.
    pub(crate) fn field_name(self, name: &str) -> String {
        self.adjust(name, false)
    }

    fn adjust(self, name: &str, dots: bool) -> String {
        if self == Adjustment::None {
            return name.to_owned();
        }
        let mut adjusted = String::with_capacity(name.len());
        for (at, character) in name.chars().enumerate() {
            let is_digit = character.is_ascii_digit();
            let is_underscore = character == '_' && self == Adjustment::Avro;
            let is_good = character.is_ascii_alphabetic()
                || is_underscore
                || (at > 0 && (is_digit || (dots && character == '.')));
            match self {
                _ if is_good => adjusted.push(character),
                Adjustment::AvroUnicode => {
                    adjusted.push_str(&format!("_u{:04x}", u32::from(character)));
                }
                _ => {
                    adjusted.push('_');
                    if at == 0 && is_digit {
                        adjusted.push(character);
                    }
                }
            }
        }
        adjusted
    }
}

/// The longest name of a topic.
const TOPIC_LENGTH_MAX: usize = 249;

/// Joins the parts that are not empty, and replaces what a topic's name cannot have.
pub(crate) fn topic(parts: &[&str], delimiter: &str) -> String {
    let parts: Vec<&str> = parts.iter().copied().filter(|part| !part.trim().is_empty()).collect();
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let joined = parts.join(delimiter);
    // Characters beyond 16 bits count twice, as they do in Java.
    let replaced = joined.chars().flat_map(|c| match allowed(c) {
        true => std::iter::repeat_n(c, 1),
        false => std::iter::repeat_n('_', c.len_utf16()),
    });
    let name: String = replaced.take(TOPIC_LENGTH_MAX).collect();
    match name.as_str() {
        "." | ".." => "_".repeat(name.len()),
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_have_only_letters_that_kafka_allows() {
        assert_eq!(topic(&["p", "Odd schema", "Table; DROP"], "."), "p.Odd_schema.Table__DROP");
        assert_eq!(topic(&["p", "", "tä"], "-"), "p-t_");
        assert_eq!(topic(&["x".repeat(300).as_str()], ".").len(), 249);
    }

    #[test]
    fn names_fit_avro_where_that_is_wanted() {
        assert_eq!(Adjustment::Avro.schema_name("p.1a-b.c"), "p.1a_b.c");
        assert_eq!(Adjustment::Avro.field_name("1a.b c"), "_1a_b_c");
        assert_eq!(Adjustment::AvroUnicode.field_name("a-b_c"), "a_u002db_u005fc");
        assert_eq!(Adjustment::None.field_name("a-b"), "a-b");
    }
}
