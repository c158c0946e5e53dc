//! Debezium's ways to make names valid in Avro.

/// What becomes of characters that Avro does not allow in a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Adjustment {
    None,
    /// They become `_`.
    Avro,
    /// They become `_u` and their code.
    AvroUnicode,
}

impl Adjustment {
    /// The values of `schema.name.adjustment.mode` and `field.name.adjustment.mode`.
    pub const MODES: &[&str] = &["none", "avro", "avro_unicode"];

    /// Reads one of [`Adjustment::MODES`].
    pub fn parse(mode: &str) -> Self {
        match mode.to_ascii_lowercase().as_str() {
            "avro" => Adjustment::Avro,
            "avro_unicode" => Adjustment::AvroUnicode,
            _ => Adjustment::None,
        }
    }

    /// The name of a schema; dots separate its parts.
    pub fn schema_name(self, name: &str) -> String {
        self.adjust(name, true)
    }

    /// The name of a field.
    pub fn field_name(self, name: &str) -> String {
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
