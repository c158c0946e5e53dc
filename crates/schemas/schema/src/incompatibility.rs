//! Why data written with one schema cannot be read with another.

use std::fmt;

/// One incompatibility, worded as by Confluent's registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incompatibility {
    /// The rule that is broken, such as `TYPE_MISMATCH`.
    pub rule: &'static str,
    /// The location as a JSON pointer for Avro, else as names and numbers after `#/`.
    pub path: String,
    /// What is wrong. `{reader}` and `{writer}` stand for the two schemas.
    pub description: String,
    /// The part that matters, such as the name of a field.
    pub detail: Option<String>,
}

/// Which of the two schemas is being registered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewSchema {
    /// BACKWARD: the new schema reads what the old one wrote.
    Reads,
    /// FORWARD: the old schema reads what the new one writes.
    Writes,
}

impl Incompatibility {
    /// The message as it appears in the registry's responses.
    pub fn message(&self, new: NewSchema) -> String {
        Message { reason: self, new }.to_string()
    }
}

struct Message<'a> {
    reason: &'a Incompatibility,
    new: NewSchema,
}

impl fmt::Display for Message<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (reader, writer) = match self.new {
            NewSchema::Reads => ("new", "old"),
            NewSchema::Writes => ("old", "new"),
        };
        let Incompatibility { rule, description, detail, .. } = self.reason;
        // The registry has one spelling for Avro, whose reasons have details, and one for the rest.
        let quote = if detail.is_some() { '\'' } else { '"' };
        write!(f, "{{errorType:{quote}{rule}{quote}, description:{quote}")?;
        // Names in the description could hold the placeholders, too, so it is read only once.
        let mut rest = description.as_str();
        while let Some(at) = rest.find("{reader}").into_iter().chain(rest.find("{writer}")).min() {
            let name = if rest[at..].starts_with("{reader}") { reader } else { writer };
            write!(f, "{}{name}", &rest[..at])?;
            rest = &rest[at + "{reader}".len()..];
        }
        write!(f, "{rest}{quote}")?;
        if let Some(detail) = detail {
            write!(f, ", additionalInfo:'{detail}'")?;
        }
        f.write_str("}")
    }
}
