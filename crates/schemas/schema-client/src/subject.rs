//! Subject names: the strategies that make them, and the context before them (`:.context:name`).

use schema::framing::Part;

/// A subject name strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum SubjectNames {
    /// `TopicNameStrategy`: `topic-value`.
    #[default]
    OfTopic,
    /// `RecordNameStrategy`: the full name of the record.
    OfRecord,
    /// `TopicRecordNameStrategy`: `topic-` and that name.
    OfBoth,
}

impl SubjectNames {
    pub(crate) fn subject(self, topic: &str, part: Part, record_name: &str) -> String {
        match self {
            SubjectNames::OfTopic => part.subject(topic),
            SubjectNames::OfRecord => record_name.to_owned(),
            SubjectNames::OfBoth => format!("{topic}-{record_name}"),
        }
    }
}

/// The context without its dot, which is empty for the default context, and the name.
fn split(subject: &str) -> (&str, &str) {
    subject.strip_prefix(":.").and_then(|rest| rest.split_once(':')).unwrap_or(("", subject))
}

/// A subject without its context.
pub(crate) fn name(subject: &str) -> &str {
    split(subject).1
}

/// The subject that a reference means: without a context of its own it is in that of `referrer`.
pub(crate) fn within(subject: &str, referrer: &str) -> String {
    match (split(subject), split(referrer).0) {
        (("", name), context) if !context.is_empty() => format!(":.{context}:{name}"),
        _ => subject.to_owned(),
    }
}

/// The topic and the part of its records that a subject is for, by the default naming strategy.
pub fn topic_of_subject(subject: &str) -> Option<(&str, Part)> {
    let (topic, end) = subject.rsplit_once('-')?;
    let part = [Part::Key, Part::Value].into_iter().find(|part| part.name() == end)?;
    Some((topic, part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reference_stays_in_its_context() {
        assert_eq!(within("a", ":.c:b"), ":.c:a");
        assert_eq!(within("a", ":.c:"), ":.c:a");
        assert_eq!(within(":.d:a", ":.c:b"), ":.d:a");
        assert_eq!(within("a", "b"), "a");
        assert_eq!((name(":.c:a:b"), name("a:b")), ("a:b", "a:b"));
    }
}
