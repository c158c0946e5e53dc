//! The weights of a collation's characters, as `interop/cdc/copies/collation_weights.py` records them.
//!
//! A file is a list of runs such as `61-63=1c+/0/0`: a range of code points, and the weights of the
//! first of them for each level. A character has any number of weights in a level, with `.` between
//! them. A weight with `+` rises with the code point. All numbers are hexadecimal.

pub(super) struct Table(Vec<Run>);

struct Run {
    first: u32,
    last: u32,
    levels: Vec<Vec<Weight>>,
}

struct Weight {
    start: u32,
    rises: bool,
}

/// The weights of one character.
#[derive(Clone, Copy)]
pub(super) struct Weights<'a> {
    run: &'a Run,
    offset: u32,
}

fn number(text: &str) -> u32 {
    u32::from_str_radix(text, 16).expect("a recorded number is valid")
}

impl Run {
    fn parse(text: &str) -> Self {
        let (range, levels) = text.split_once('=').expect("a recorded run is valid");
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let weight =
            |it: &str| Weight { start: number(it.trim_end_matches('+')), rises: it.ends_with('+') };
        let levels = levels.split('/').map(|it| it.split_terminator('.').map(weight).collect());
        Run { first: number(first), last: number(last), levels: levels.collect() }
    }
}

impl Table {
    pub(super) fn parse(text: &str) -> Self {
        Table(text.split_ascii_whitespace().map(Run::parse).collect())
    }

    pub(super) fn find(&self, character: char) -> Option<Weights<'_>> {
        let point = u32::from(character);
        let run = self.0.get(self.0.partition_point(|it| it.last < point))?;
        Some(Weights { run, offset: point.checked_sub(run.first)? })
    }
}

impl<'a> Weights<'a> {
    pub(super) fn at(self, level: usize) -> impl Iterator<Item = u32> + 'a {
        let weights = self.run.levels.get(level).into_iter().flatten();
        weights.map(move |it| it.start + if it.rises { self.offset } else { 0 })
    }

    pub(super) fn has(self, level: usize) -> bool {
        self.at(level).next().is_some()
    }
}
