//! Reads the envelope of a Debezium change event: `op`, `before`, `after` and `source`.

pub use crate::adjustment::Adjustment;
use crate::{Data, Record, Value};

/// The default placeholder for a large (TOASTed) value that an update has not changed.
pub const UNAVAILABLE: &str = "__debezium_unavailable_value";

/// The header of a TRUNCATE event that is followed by a delete for each of its rows.
pub const DELETES_FOLLOW: &str = "__ottla.deletes.follow";

/// Whether a record has the header [`DELETES_FOLLOW`].
pub fn deletes_follow(record: &Record) -> bool {
    record.headers.iter().any(|header| &*header.name == DELETES_FOLLOW)
}

/// The placeholder in a binary column of schemaless JSON.
const UNAVAILABLE_BASE64: &str = "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==";
/// The placeholder in an array of UUIDs: its name-based UUID.
const UNAVAILABLE_UUID: &str = "b68a35a7-17ad-35b3-af2a-ae46edb4545a";

/// Whether a value is the placeholder for a column that an update has left unchanged.
pub fn is_unavailable(value: &Value) -> bool {
    match value {
        Value::String(text) => is_placeholder(text),
        Value::Bytes(bytes) => bytes == UNAVAILABLE.as_bytes(),
        Value::Array(items) => match &items[..] {
            [only] => is_unavailable(only),
            _ => items.iter().map(Value::as_integer).eq(placeholder_numbers()),
        },
        Value::Map(pairs) => matches!(&pairs[..], [(key, _)] if is_unavailable(key)),
        _ => false,
    }
}

/// As [`is_unavailable`], for a string.
pub fn is_placeholder(text: &str) -> bool {
    let hstore = || text.strip_prefix("{\"")?.strip_prefix(UNAVAILABLE);
    matches!(text, UNAVAILABLE | UNAVAILABLE_BASE64 | UNAVAILABLE_UUID) || hstore().is_some()
}

/// The placeholder in an array of integers.
pub fn placeholder_numbers() -> impl Iterator<Item = Option<i64>> {
    UNAVAILABLE.bytes().map(|byte| Some(byte.into()))
}

/// Whether an encoded event has the placeholder of a TOASTed value as text or bytes, in any column.
pub fn has_placeholder(event: &[u8]) -> bool {
    let has = |text: &str| memchr::memmem::find(event, text.as_bytes()).is_some();
    [UNAVAILABLE, UNAVAILABLE_BASE64, UNAVAILABLE_UUID].into_iter().any(has)
}

/// The `op` field of a change event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Create,
    /// A row of a snapshot.
    Read,
    Update,
    Delete,
    Truncate,
    /// A logical decoding message, which changes no row.
    Message,
    Unknown,
}

impl Operation {
    pub fn parse(op: &str) -> Self {
        match op {
            "c" => Operation::Create,
            "r" => Operation::Read,
            "u" => Operation::Update,
            "d" => Operation::Delete,
            "t" => Operation::Truncate,
            "m" => Operation::Message,
            _ => Operation::Unknown,
        }
    }
}

/// A record's value that is a change event.
///
/// The Java plugins that Ottla replaces do not agree on what counts as a change event, so there is
/// one constructor for each rule.
#[derive(Clone, Copy, Debug)]
pub struct Envelope<'a>(&'a Data);

impl<'a> Envelope<'a> {
    /// The rule of Debezium's transforms: the schema's name ends with `.Envelope`.
    pub fn by_schema_name(value: &'a Data) -> Option<Self> {
        Self::named(value, ".Envelope")
    }

    /// The rule of the JDBC sink: the schema's name ends with `Envelope`, and it has a field `op`.
    pub fn by_schema(value: &'a Data) -> Option<Self> {
        let has_op = value.schema.as_ref()?.field("op").is_some();
        Self::named(value, "Envelope").filter(|_| has_op)
    }

    /// The rule for values that may have no schema: there are fields `op` and `source`.
    pub fn by_fields(value: &'a Data) -> Option<Self> {
        (value.field("op").is_some() && value.field("source").is_some()).then_some(Envelope(value))
    }

    fn named(value: &'a Data, suffix: &str) -> Option<Self> {
        let name = value.schema.as_ref()?.name.as_deref()?;
        (!value.value.is_null() && name.ends_with(suffix)).then_some(Envelope(value))
    }

    /// `None` if `op` is missing or is not a string.
    pub fn operation(self) -> Option<Operation> {
        self.0.field("op")?.0.as_text().map(Operation::parse)
    }

    /// Whether the event has a row from before the change.
    pub fn has_before(self) -> bool {
        self.has("before")
    }

    /// Whether the event has a row from after the change.
    pub fn has_after(self) -> bool {
        self.has("after")
    }

    /// The row before the change, unless it is null.
    pub fn before(self) -> Option<Data> {
        self.part("before")
    }

    /// The row after the change, unless it is null.
    pub fn after(self) -> Option<Data> {
        self.part("after")
    }

    /// Where the change comes from: database, table and log position.
    pub fn source(self) -> Option<Data> {
        self.part("source")
    }

    fn has(self, name: &str) -> bool {
        self.0.field(name).is_some_and(|(value, _)| !value.is_null())
    }

    fn part(self, name: &str) -> Option<Data> {
        let (value, schema) = self.0.field(name).filter(|(value, _)| !value.is_null())?;
        Some(Data { schema: schema.cloned(), value: value.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schemaless_event_is_recognized_only_by_its_fields() {
        let fields = [
            ("op", Value::text("d")),
            ("before", Value::Int32(1)),
            ("after", Value::Null),
            ("source", Value::Null),
        ];
        let pairs = fields.into_iter().map(|(name, value)| (Value::text(name), value));
        let value = Data::plain(Value::Map(pairs.collect()));
        assert!(
            Envelope::by_schema_name(&value).is_none() && Envelope::by_schema(&value).is_none()
        );
        let event = Envelope::by_fields(&value).expect("a change event");
        assert_eq!(event.operation(), Some(Operation::Delete));
        assert_eq!((event.before(), event.after()), (Some(Data::plain(Value::Int32(1))), None));
        assert!(Envelope::by_fields(&Data::plain(Value::text("op"))).is_none());
    }
}
