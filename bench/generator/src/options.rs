//! The `NAME=VALUE` arguments of a command.

use std::collections::BTreeMap;
use std::str::FromStr;

use crate::Result;

pub(crate) struct Options(BTreeMap<String, String>);

impl Options {
    pub(crate) fn parse(arguments: impl Iterator<Item = String>) -> Result<Self> {
        let pairs = arguments.map(|argument| match argument.split_once('=') {
            Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
            None => Err(format!("expected NAME=VALUE, found {argument}").into()),
        });
        pairs.collect::<Result<_>>().map(Self)
    }

    /// Options have no defaults, so that the benchmark states every parameter of a workload.
    pub(crate) fn get<T: FromStr>(&self, name: &str) -> Result<T> {
        let value = self.0.get(name).ok_or_else(|| format!("the option {name} is missing"))?;
        value.parse().map_err(|_| format!("{value} is not a valid value for {name}").into())
    }
}
