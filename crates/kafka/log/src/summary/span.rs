//! What is known of the records in a range of offsets.

/// The most bytes of the values' common prefix that a span keeps.
pub const PREFIX_BYTES_MAX: usize = 8;

/// Describes the committed records with a value from `start` to `end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    pub start: i64,
    pub end: i64,
    /// The number of those records. Without it, the other fields are only bounds.
    pub values: Option<i64>,
    /// The size of its batches in the log.
    pub bytes: u64,
    pub min_timestamp: i64,
    pub max_timestamp: i64,
    prefix: [u8; PREFIX_BYTES_MAX],
    prefix_len: u8,
}

impl Span {
    pub(super) fn empty(start: i64, end: i64) -> Self {
        Self {
            start,
            end,
            values: Some(0),
            bytes: 0,
            min_timestamp: i64::MAX,
            max_timestamp: i64::MIN,
            prefix: [0; PREFIX_BYTES_MAX],
            prefix_len: 0,
        }
    }

    /// Returns a span that may have any records.
    pub fn unknown(start: i64, end: i64) -> Self {
        Self {
            values: None,
            bytes: u64::MAX,
            min_timestamp: i64::MIN,
            max_timestamp: i64::MAX,
            ..Self::empty(start, end)
        }
    }

    /// The bytes with which all its values begin.
    pub fn prefix(&self) -> &[u8] {
        &self.prefix[..usize::from(self.prefix_len)]
    }

    pub(super) fn is_empty(&self) -> bool {
        self.values == Some(0)
    }

    /// Keeps exactly `len` bytes of the prefix, or none if it is shorter.
    pub(super) fn cut_prefix(&mut self, len: usize) {
        self.prefix_len = if len <= usize::from(self.prefix_len) { len as u8 } else { 0 };
    }

    #[inline]
    pub(super) fn add_record(&mut self, timestamp: i64, value: &[u8]) {
        self.add(Some(1), value);
        self.min_timestamp = self.min_timestamp.min(timestamp);
        self.max_timestamp = self.max_timestamp.max(timestamp);
    }

    /// Extends it by the span that begins at its end.
    pub(super) fn append(&mut self, next: &Self) {
        self.end = next.end;
        self.bytes = self.bytes.saturating_add(next.bytes);
        if !next.is_empty() {
            self.add(next.values, next.prefix());
            self.min_timestamp = self.min_timestamp.min(next.min_timestamp);
            self.max_timestamp = self.max_timestamp.max(next.max_timestamp);
        }
    }

    #[inline]
    fn add(&mut self, values: Option<i64>, prefix: &[u8]) {
        let len = if self.is_empty() {
            let len = prefix.len().min(PREFIX_BYTES_MAX);
            self.prefix[..len].copy_from_slice(&prefix[..len]);
            len
        } else {
            self.prefix().iter().zip(prefix).take_while(|(own, other)| own == other).count()
        };
        self.prefix_len = len as u8;
        self.values = self.values.zip(values).map(|(own, other)| own + other);
    }
}
