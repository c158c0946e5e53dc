//! Java's predefined character classes, as bracketed classes of the `regex` syntax.

const WORD: &str = "0-9A-Za-z_";
const SPACE: &str = r"\x{9}-\x{D}\x{20}";
const HORIZONTAL: &str =
    r"\x{9}\x{20}\x{A0}\x{1680}\x{180E}\x{2000}-\x{200A}\x{202F}\x{205F}\x{3000}";
pub(crate) const VERTICAL: &str = r"\x{A}-\x{D}\x{85}\x{2028}\x{2029}";
const CASED: &str = r"\p{Lu}\p{Ll}\p{Lt}";

/// Returns the class of `\d`, `\W` and their like. `unicode` is the flag `U`.
pub(crate) fn shorthand(letter: char, unicode: bool) -> Option<String> {
    let members = match (letter.to_ascii_lowercase(), unicode) {
        ('d', false) => "0-9",
        ('s', false) => SPACE,
        ('w', false) => WORD,
        ('d', true) => r"\d",
        ('s', true) => r"\s",
        ('w', true) => r"\w",
        ('h', _) => HORIZONTAL,
        ('v', _) => VERTICAL,
        _ => return None,
    };
    Some(bracket(members, letter.is_ascii_uppercase()))
}

pub(crate) fn bracket(members: &str, negated: bool) -> String {
    format!("[{}{members}]", if negated { "^" } else { "" })
}

/// Returns the members of `\p{name}`.
pub(crate) fn property(name: &str, ignore_case: bool, unicode: bool) -> Result<String, String> {
    let unsupported = || format!("the character property {name} is not supported");
    if let Some(members) = posix(name, ignore_case) {
        return if unicode { Err(unsupported()) } else { Ok(members.to_owned()) };
    }
    let is_word = |text: &str| text.chars().all(|c| c.is_ascii_alphabetic() || c == '_');
    let category = |name: &str| match name {
        "Lu" | "Ll" | "Lt" if ignore_case => Some(CASED.to_owned()),
        "LD" => Some(r"\p{L}\p{Nd}".to_owned()),
        _ => (matches!(name.len(), 1 | 2)
            && name.starts_with(['C', 'L', 'M', 'N', 'P', 'S', 'Z'])
            && is_word(name))
        .then(|| format!(r"\p{{gc={name}}}")),
    };
    let script = |name: &str| is_word(name).then(|| format!(r"\p{{sc={name}}}"));
    let members = match name.split_once('=') {
        Some(("gc" | "general_category", name)) => category(name),
        Some(("sc" | "script", name)) => script(name),
        Some(_) => None,
        None => match name.strip_prefix("Is").or_else(|| name.strip_prefix("java")) {
            Some(bare) => binary(bare, ignore_case).map(str::to_owned).or_else(|| {
                name.starts_with("Is").then(|| category(bare).or_else(|| script(bare)))?
            }),
            None => category(name),
        },
    };
    members.ok_or_else(unsupported)
}

fn posix(name: &str, ignore_case: bool) -> Option<&'static str> {
    Some(match name {
        "Lower" if !ignore_case => "a-z",
        "Upper" if !ignore_case => "A-Z",
        "Alpha" | "Lower" | "Upper" => "A-Za-z",
        "ASCII" => r"\x{0}-\x{7F}",
        "Digit" => "0-9",
        "Alnum" => "0-9A-Za-z",
        "Punct" => r"\x{21}-\x{2F}\x{3A}-\x{40}\x{5B}-\x{60}\x{7B}-\x{7E}",
        "Graph" => r"\x{21}-\x{7E}",
        "Print" => r"\x{20}-\x{7E}",
        "Blank" => r"\x{9}\x{20}",
        "Cntrl" => r"\x{0}-\x{1F}\x{7F}",
        "XDigit" => "0-9A-Fa-f",
        "Space" => SPACE,
        _ => return None,
    })
}

fn binary(name: &str, ignore_case: bool) -> Option<&'static str> {
    Some(match name.to_ascii_lowercase().as_str() {
        "lowercase" | "uppercase" if ignore_case => r"\p{Lowercase}\p{Uppercase}\p{Lt}",
        "lowercase" => r"\p{Lowercase}",
        "uppercase" => r"\p{Uppercase}",
        "alphabetic" => r"\p{Alphabetic}",
        "ideographic" => r"\p{Ideographic}",
        "letter" => r"\p{L}",
        "letterordigit" => r"\p{L}\p{Nd}",
        "digit" => r"\p{Nd}",
        "punctuation" => r"\p{P}",
        "control" => r"\p{Cc}",
        "white_space" => r"\p{White_Space}",
        _ => return None,
    })
}
