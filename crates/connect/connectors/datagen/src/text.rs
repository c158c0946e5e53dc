//! Generates text that matches a regular expression.

use std::ops::Range;

use env::Random;
use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind};

use crate::generator::pick;

/// How often `*` and `+` repeat beyond their minimum, unless a length is given.
const REPEATS: u64 = 8;
/// How many texts are tried to find one of the wanted length.
const ATTEMPTS: usize = 200;

pub(crate) struct Pattern {
    root: Part,
    length: Option<Range<i64>>,
    /// A text of the wanted length, for when the attempts find none.
    fallback: String,
}

enum Part {
    Literal(String),
    Character(Vec<char>),
    Repeated(Box<Part>, u64, u64),
    Sequence(Vec<Part>),
    OneOf(Vec<Part>),
}

impl Pattern {
    pub(crate) fn new(regex: &str, length: Option<Range<i64>>) -> Result<Self, String> {
        let hir = regex_syntax::parse(regex).map_err(|error| error.to_string())?;
        let repeats = length.as_ref().map_or(REPEATS, |it| it.end.unsigned_abs());
        let pattern = Pattern { root: Part::of(&hir, repeats)?, length, fallback: String::new() };
        crate::rules::check_size(pattern.size())?;
        let fallback =
            pattern.search(&Random::seeded(0)).ok_or("the regex yields no text of this length")?;
        Ok(Pattern { fallback, ..pattern })
    }

    fn search(&self, random: &Random) -> Option<String> {
        let mut texts = (0..ATTEMPTS).map(|_| {
            let mut text = String::new();
            self.root.write(random, &mut text);
            text
        });
        texts.find(|text| {
            self.length.as_ref().is_none_or(|it| it.contains(&(text.chars().count() as i64)))
        })
    }

    pub(crate) fn text(&self, random: &Random) -> String {
        self.search(random).unwrap_or_else(|| self.fallback.clone())
    }

    pub(crate) fn size(&self) -> u64 {
        self.root.size()
    }
}

impl Part {
    fn of(hir: &Hir, repeats: u64) -> Result<Self, String> {
        let all =
            |parts: &[Hir]| parts.iter().map(|it| Part::of(it, repeats)).collect::<Result<_, _>>();
        Ok(match hir.kind() {
            HirKind::Empty | HirKind::Look(_) => Part::Sequence(Vec::new()),
            HirKind::Literal(literal) => Part::Literal(String::from_utf8_lossy(&literal.0).into()),
            HirKind::Class(Class::Unicode(class)) if !class.ranges().is_empty() => {
                Part::Character(characters(class))
            }
            HirKind::Class(_) => return Err("the regex has a class without characters".to_owned()),
            HirKind::Repetition(it) => {
                let most = it.max.map_or_else(|| repeats + u64::from(it.min), u64::from);
                Part::Repeated(Part::of(&it.sub, repeats)?.into(), it.min.into(), most)
            }
            HirKind::Capture(group) => Part::of(&group.sub, repeats)?,
            HirKind::Concat(parts) => Part::Sequence(all(parts)?),
            HirKind::Alternation(parts) => Part::OneOf(all(parts)?),
        })
    }

    fn write(&self, random: &Random, out: &mut String) {
        match self {
            Part::Literal(text) => out.push_str(text),
            Part::Character(characters) => out.push(*pick(random, characters)),
            Part::Repeated(part, least, most) => {
                (0..least + random.below(most - least + 1)).for_each(|_| part.write(random, out))
            }
            Part::Sequence(parts) => parts.iter().for_each(|part| part.write(random, out)),
            Part::OneOf(parts) => pick(random, parts).write(random, out),
        }
    }

    fn size(&self) -> u64 {
        match self {
            Part::Literal(text) => text.len() as u64,
            Part::Character(_) => 1,
            Part::Repeated(part, _, most) => part.size().saturating_mul(*most).max(1),
            Part::Sequence(parts) | Part::OneOf(parts) => {
                parts.iter().map(Part::size).fold(1, u64::saturating_add)
            }
        }
    }
}

/// Of a large class such as `.` or `\d`, only printable ASCII is used, if it has any.
fn characters(class: &ClassUnicode) -> Vec<char> {
    const LARGE: usize = 256;
    let first = |class: &ClassUnicode| -> Vec<char> {
        class.iter().flat_map(|it| it.start()..=it.end()).take(LARGE).collect()
    };
    let mut ascii = ClassUnicode::new([ClassUnicodeRange::new(' ', '~')]);
    ascii.intersect(class);
    let is_large = first(class).len() == LARGE || class.iter().any(|it| it.start().is_control());
    first(if is_large && !ascii.ranges().is_empty() { &ascii } else { class })
}
