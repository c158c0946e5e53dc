//! The lines of the scripts that interop/streams generates, and their fixed functions.

use std::collections::BTreeMap;
use std::time::Duration;

use streams_core::{Data, Windowed};

#[derive(Clone)]
pub(crate) struct Line {
    pub verb: String,
    pub inputs: Vec<usize>,
    options: BTreeMap<String, String>,
}

impl Line {
    pub(crate) fn parse(text: &str) -> Self {
        let mut words = text.split(' ');
        let verb = words.next().unwrap_or_default().to_owned();
        let inputs = words.clone().filter_map(|word| word.parse().ok()).collect();
        let options = words.filter_map(|word| word.split_once('='));
        Self { verb, inputs, options: options.map(|(k, v)| (k.into(), v.into())).collect() }
    }

    pub(crate) fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(String::as_str)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.options.contains_key(name)
    }

    pub(crate) fn get(&self, name: &str) -> &str {
        self.option(name).unwrap_or_default()
    }

    pub(crate) fn number(&self, name: &str) -> i64 {
        self.get(name).parse().expect(name)
    }

    pub(crate) fn duration(&self, name: &str) -> Duration {
        Duration::from_millis(self.number(name) as u64)
    }

    /// Applies the option `name`, if the line has it.
    pub(crate) fn with<T>(&self, name: &str, target: T, apply: impl FnOnce(T, &str) -> T) -> T {
        match self.option(name) {
            Some(value) => apply(target, value),
            None => target,
        }
    }
}

/// As Java prints it.
pub(crate) trait Text {
    fn text(&self) -> String;
}

pub(crate) trait Key: Text + Data {}

impl Key for String {}
impl Key for Windowed<String> {}

impl Text for String {
    fn text(&self) -> String {
        self.clone()
    }
}

impl Text for &str {
    fn text(&self) -> String {
        (*self).to_owned()
    }
}

impl Text for Windowed<String> {
    fn text(&self) -> String {
        format!("{}@{}-{}", self.key, self.window.start, self.window.end)
    }
}

impl Text for Option<String> {
    fn text(&self) -> String {
        self.as_ref().text()
    }
}

impl Text for Option<&String> {
    fn text(&self) -> String {
        self.map_or_else(|| "null".to_owned(), String::clone)
    }
}

pub(crate) fn hash(a: &dyn Text, b: &dyn Text) -> usize {
    let step = |hash: u32, byte: u8| hash.wrapping_mul(31).wrapping_add(byte.into());
    (format!("{}/{}", a.text(), b.text()).bytes().fold(0, step) & i32::MAX as u32) as usize
}

/// Joins two values, and shortens a long result to its hash.
pub(crate) fn mix(a: &dyn Text, sign: &str, b: &dyn Text) -> String {
    let mixed = format!("{}{sign}{}", a.text(), b.text());
    if mixed.len() > 20 { format!("#{}", hash(&mixed, &"")) } else { mixed }
}

pub(crate) fn sometimes(value: String) -> Option<String> {
    (!hash(&value, &"").is_multiple_of(11)).then_some(value)
}

pub(crate) fn test(key: &dyn Text, value: &dyn Text) -> bool {
    !hash(key, value).is_multiple_of(3)
}

pub(crate) fn select(key: &dyn Text, value: &dyn Text) -> Option<String> {
    let hash = hash(key, value);
    (!hash.is_multiple_of(7)).then(|| ["a", "b", "c"][hash % 3].to_owned())
}
