//! Cuts statements of MySQL into words, names, texts and signs.

/// A part of a statement.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Token {
    /// A word without quotes, which may also be a name.
    Word(String),
    /// A name in backquotes.
    Name(String),
    Text(String),
    Number(String),
    Sign(char),
}

impl Token {
    pub(crate) fn is(&self, word: &str) -> bool {
        matches!(self, Token::Word(own) if own.eq_ignore_ascii_case(word))
    }
}

/// Longer statements are not taken apart.
const LENGTH_MAX: usize = 16 << 20;

/// Cuts a statement; `None` if a quote is not closed. Comments are left out, but what MySQL runs
/// inside of them (`/*!40100 … */`) is there.
pub(crate) fn read(sql: &str) -> Option<Vec<Token>> {
    if sql.len() > LENGTH_MAX {
        return None;
    }
    let characters: Vec<char> = sql.chars().collect();
    let (mut tokens, mut at) = (Vec::new(), 0);
    while let Some(&character) = characters.get(at) {
        let next = characters.get(at + 1).copied();
        match character {
            _ if character.is_whitespace() => at += 1,
            '#' => at = line_end(&characters, at),
            '-' if next == Some('-') => at = line_end(&characters, at),
            '/' if next == Some('*') => at = comment(&characters, at)?,
            // The end of a comment whose inside is run.
            '*' if next == Some('/') => at += 2,
            '`' => {
                let (name, end) = quoted(&characters, at, false)?;
                tokens.push(Token::Name(name));
                at = end;
            }
            '\'' | '"' => {
                let (text, end) = quoted(&characters, at, true)?;
                tokens.push(Token::Text(text));
                at = end;
            }
            _ if character.is_ascii_digit() => {
                let number = |c: &char| c.is_ascii_alphanumeric() || *c == '.';
                let text: String = characters[at..].iter().take_while(|c| number(c)).collect();
                at += text.chars().count();
                tokens.push(Token::Number(text));
            }
            _ if is_word(character) => {
                let text: String = characters[at..].iter().take_while(|c| is_word(**c)).collect();
                at += text.chars().count();
                tokens.push(Token::Word(text));
            }
            _ => {
                tokens.push(Token::Sign(character));
                at += 1;
            }
        }
    }
    Some(tokens)
}

fn is_word(character: char) -> bool {
    character.is_alphanumeric() || matches!(character, '_' | '$' | '@')
}

fn line_end(characters: &[char], at: usize) -> usize {
    let rest = characters[at..].iter();
    at + rest.take_while(|character| **character != '\n').count()
}

/// Returns where reading goes on: after a comment, or inside one that MySQL runs.
fn comment(characters: &[char], at: usize) -> Option<usize> {
    let inside = match characters.get(at + 2..at + 4) {
        Some(['!', _]) => Some(at + 3),
        Some(['M', '!']) => Some(at + 4),
        _ => None,
    };
    if let Some(inside) = inside {
        let digits = characters[inside..].iter().take_while(|c| c.is_ascii_digit()).count();
        return Some(inside + digits);
    }
    let end = characters[at + 2..].windows(2).position(|pair| pair == ['*', '/'])?;
    Some(at + 2 + end + 2)
}

/// Reads up to the closing quote; two quotes stand for one.
fn quoted(characters: &[char], start: usize, escapes: bool) -> Option<(String, usize)> {
    let quote = characters[start];
    let (mut text, mut at) = (String::new(), start + 1);
    loop {
        let character = *characters.get(at)?;
        if character == quote {
            if characters.get(at + 1) != Some(&quote) {
                return Some((text, at + 1));
            }
            at += 1;
        } else if character == '\\' && escapes {
            at += 1;
            match *characters.get(at)? {
                'n' => text.push('\n'),
                't' => text.push('\t'),
                'r' => text.push('\r'),
                '0' => text.push('\0'),
                other => text.push(other),
            }
            at += 1;
            continue;
        }
        text.push(character);
        at += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_go_and_quotes_end() {
        let read = read("a /* b */ `c``d` /*!40100 'it''s\\n' */ 1.5 -- x\n, #y").expect("tokens");
        let expected = [
            Token::Word("a".to_owned()),
            Token::Name("c`d".to_owned()),
            Token::Text("it's\n".to_owned()),
            Token::Number("1.5".to_owned()),
            Token::Sign(','),
        ];
        assert_eq!(read, expected);
        assert_eq!(super::read("'a"), None);
        assert_eq!(super::read("/* a"), None);
    }
}
