//! Names of subjects. One may have a context before it: `:.context:subject`. Ids of schemas are
//! counted in each context, and a context can have settings.

/// The context of subjects that name none.
pub(crate) const DEFAULT_CONTEXT: &str = ".";
/// A context that holds only settings: those above all contexts.
const GLOBAL_CONTEXT: &str = ".__GLOBAL";
/// Stands for the subjects of all contexts.
pub(crate) const EVERYTHING: &str = ":.__GLOBAL:";
/// Names that other parts of the registry use.
const RESERVED: [&str; 2] = ["__GLOBAL", "__EMPTY"];
/// What stands before a subject to mean it in all contexts.
pub(crate) const ALL_CONTEXTS: &str = ":*:";

/// A subject with its context. The name is empty where the context itself is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Subject<'a> {
    pub(crate) context: &'a str,
    pub(crate) name: &'a str,
}

impl<'a> Subject<'a> {
    pub(crate) fn read(text: &'a str) -> Self {
        if let Some(name) = text.strip_prefix(ALL_CONTEXTS) {
            return Self { context: "*", name };
        }
        match text.strip_prefix(':').filter(|text| text.starts_with('.')) {
            Some(text) => {
                let (context, name) = text.split_once(':').unwrap_or((text, ""));
                Self { context, name }
            }
            None => Self { context: DEFAULT_CONTEXT, name: text },
        }
    }

    /// The one spelling under which a subject is stored.
    pub(crate) fn qualified(self) -> String {
        match self.context {
            DEFAULT_CONTEXT => self.name.to_owned(),
            context => format!(":{context}:{}", self.name),
        }
    }

    /// What a schema of the subject `parent` means by this one: without a context of its own, it is
    /// in the parent's.
    pub(crate) fn within(self, parent: &'a str) -> Self {
        match self.context {
            DEFAULT_CONTEXT => Self { context: Subject::read(parent).context, name: self.name },
            _ => self,
        }
    }

    /// Whether this stands for the subjects of all contexts.
    pub(crate) fn is_global(self) -> bool {
        self.context == GLOBAL_CONTEXT && self.name.is_empty()
    }

    /// Whether this is the default context itself, whose settings are those of the registry.
    pub(crate) fn is_default_context(self) -> bool {
        self.context == DEFAULT_CONTEXT && self.name.is_empty()
    }

    /// Whether it means `other`: the same subject, or one in the context that this is.
    pub(crate) fn covers(self, other: &str) -> bool {
        let other = Subject::read(other);
        self == other || self.is_global() || (self.name.is_empty() && self.context == other.context)
    }

    /// Whether schemas can be registered under it.
    pub(crate) fn may_have_schemas(self) -> bool {
        self.may_have_settings() && self.context != GLOBAL_CONTEXT
    }

    /// Whether it can have settings.
    pub(crate) fn may_have_settings(self) -> bool {
        let has_control = |text: &str| text.chars().any(char::is_control);
        !RESERVED.contains(&self.name) && !has_control(self.name) && !has_control(self.context)
    }
}

/// The name of a context as a path has it (`ctx`, `.ctx` or `:.ctx:`) with its leading dot. None if
/// it holds a colon.
pub(crate) fn context_name(text: &str) -> Option<String> {
    let text = text.strip_prefix(':').unwrap_or(text);
    let text = text.strip_suffix(':').unwrap_or(text);
    let name = if text.starts_with('.') { text.to_owned() } else { format!(".{text}") };
    (!name.contains(':')).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subject_has_one_spelling() {
        for (text, context, name, spelled) in [
            ("a", ".", "a", "a"),
            (":.:a", ".", "a", "a"),
            (":.c:a:b", ".c", "a:b", ":.c:a:b"),
            (":.c", ".c", "", ":.c:"),
            (":c:a", ".", ":c:a", ":c:a"),
            ("", ".", "", ""),
            (":*:a", "*", "a", ":*:a"),
        ] {
            let subject = Subject::read(text);
            assert_eq!((subject.context, subject.name), (context, name), "{text}");
            assert_eq!(subject.qualified(), spelled);
        }
    }

    #[test]
    fn a_reference_stays_in_its_context() {
        let within =
            |subject: &str, parent: &str| Subject::read(subject).within(parent).qualified();
        assert_eq!(within("a", ":.c:b"), ":.c:a");
        assert_eq!(within(":.d:a", ":.c:b"), ":.d:a");
        assert_eq!(within("a", "b"), "a");
    }

    #[test]
    fn contexts_cover_their_subjects() {
        let covers = |one: &str, other: &str| Subject::read(one).covers(other);
        assert!(covers("a", ":.:a") && covers(":.c:", ":.c:a") && covers(":.__GLOBAL:", "a"));
        assert!(!covers("a", "b") && !covers(":.c:", "a") && !covers(":.c:a", ":.c:b"));
        assert_eq!(context_name("c").as_deref(), Some(".c"));
        assert_eq!(context_name(":.c:").as_deref(), Some(".c"));
        assert_eq!(context_name("a:b"), None);
    }
}
