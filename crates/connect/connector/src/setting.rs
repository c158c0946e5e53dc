//! Definitions of settings, from which forms, validation and documentation follow.

/// One setting of a connector, converter or transform. Values are texts, as in a properties file.
///
/// ```
/// use connector::{Importance, Setting};
/// const PORT: Setting = Setting::int("database.port", "Port of the database server.")
///     .default("5432")
///     .between(1, 65_535)
///     .importance(Importance::High)
///     .group("Connection");
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    pub name: &'static str,
    pub setting_type: SettingType,
    pub default: Default,
    pub allowed: Allowed,
    pub importance: Importance,
    pub documentation: &'static str,
    /// The part of a form in which it stands.
    pub group: &'static str,
    /// The name that a form shows; the setting's own name if empty.
    pub display_name: &'static str,
    pub width: Width,
    /// Settings whose allowed values depend on this one.
    pub dependents: &'static [&'static str],
}

/// The type of a value, as Kafka Connect names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingType {
    Boolean,
    String,
    Int,
    Short,
    Long,
    Double,
    /// Texts separated by commas.
    List,
    Class,
    /// A text that is never shown, logged or returned.
    Password,
}

/// What holds when nothing is given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Default {
    /// The setting has to be given.
    Required,
    /// Nothing.
    None,
    Value(&'static str),
}

/// Which values are taken.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Allowed {
    Any,
    /// These words, in whatever case.
    OneOf(&'static [&'static str]),
    /// From the first to the second.
    Between(i64, i64),
    NotEmpty,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Importance {
    High,
    Medium,
    Low,
}

/// How much room a form gives to the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Width {
    None,
    Short,
    Medium,
    Long,
}

impl Setting {
    const fn new(
        name: &'static str,
        setting_type: SettingType,
        documentation: &'static str,
    ) -> Self {
        Setting {
            name,
            setting_type,
            default: Default::Required,
            allowed: Allowed::Any,
            importance: Importance::Medium,
            documentation,
            group: "",
            display_name: "",
            width: Width::Medium,
            dependents: &[],
        }
    }

    pub const fn boolean(name: &'static str, documentation: &'static str) -> Self {
        Self::new(name, SettingType::Boolean, documentation)
    }

    pub const fn string(name: &'static str, documentation: &'static str) -> Self {
        Self::new(name, SettingType::String, documentation)
    }

    pub const fn int(name: &'static str, documentation: &'static str) -> Self {
        Self::new(name, SettingType::Int, documentation)
    }

    pub const fn short(name: &'static str, documentation: &'static str) -> Self {
        Self::new(name, SettingType::Short, documentation)
    }

    pub const fn long(name: &'static str, documentation: &'static str) -> Self {
        Self::new(name, SettingType::Long, documentation)
    }

    pub const fn double(name: &'static str, documentation: &'static str) -> Self {
        Self::new(name, SettingType::Double, documentation)
    }

    pub const fn list(name: &'static str, documentation: &'static str) -> Self {
        Self::new(name, SettingType::List, documentation)
    }

    pub const fn class(name: &'static str, documentation: &'static str) -> Self {
        Self::new(name, SettingType::Class, documentation)
    }

    pub const fn password(name: &'static str, documentation: &'static str) -> Self {
        Self::new(name, SettingType::Password, documentation)
    }

    #[must_use]
    pub const fn default(mut self, value: &'static str) -> Self {
        self.default = Default::Value(value);
        self
    }

    /// The setting may be left out, and then there is no value.
    #[must_use]
    pub const fn or_nothing(mut self) -> Self {
        self.default = Default::None;
        self
    }

    #[must_use]
    pub const fn one_of(mut self, words: &'static [&'static str]) -> Self {
        self.allowed = Allowed::OneOf(words);
        self
    }

    #[must_use]
    pub const fn between(mut self, least: i64, most: i64) -> Self {
        self.allowed = Allowed::Between(least, most);
        self
    }

    #[must_use]
    pub const fn not_empty(mut self) -> Self {
        self.allowed = Allowed::NotEmpty;
        self
    }

    #[must_use]
    pub const fn importance(mut self, importance: Importance) -> Self {
        self.importance = importance;
        self
    }

    #[must_use]
    pub const fn group(mut self, group: &'static str) -> Self {
        self.group = group;
        self
    }

    #[must_use]
    pub const fn display_name(mut self, name: &'static str) -> Self {
        self.display_name = name;
        self
    }

    #[must_use]
    pub const fn width(mut self, width: Width) -> Self {
        self.width = width;
        self
    }

    #[must_use]
    pub const fn dependents(mut self, names: &'static [&'static str]) -> Self {
        self.dependents = names;
        self
    }
}
