//! Reads the definition of one column.

use super::cursor::Cursor;
use super::tokens::Token;
use crate::mysql::definition::Column;

/// What a column's definition says about keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct KeyWords {
    pub(super) primary: bool,
    pub(super) unique: bool,
}

/// Reads what follows the name: type, then attributes up to a comma or a closing bracket.
pub(super) fn column(cursor: &mut Cursor, name: String) -> Option<(Column, KeyWords)> {
    let mut column = Column { name, optional: true, ..Column::default() };
    column_type(cursor, &mut column)?;
    let mut keys = KeyWords::default();
    while let Some(token) = cursor.peek() {
        match token {
            Token::Sign(',' | ')' | ';') => break,
            _ if token.is("FIRST") || token.is("AFTER") => break,
            _ => {}
        }
        attribute(cursor, &mut column, &mut keys)?;
    }
    if keys.primary || column.type_name == "SERIAL" {
        column.optional = false;
    }
    Some((column, keys))
}

fn column_type(cursor: &mut Cursor, column: &mut Column) -> Option<()> {
    let mut name = cursor.word()?.to_ascii_uppercase();
    // Types of two words.
    let second = match name.as_str() {
        "DOUBLE" => cursor.take("PRECISION").then_some(""),
        "LONG" => cursor
            .take("VARCHAR")
            .then_some("TEXT")
            .or_else(|| cursor.take("VARBINARY").then_some("BLOB")),
        "CHARACTER" | "CHAR" | "NATIONAL" | "NCHAR" => {
            while cursor.take("CHARACTER") || cursor.take("CHAR") {}
            cursor
                .take("VARYING")
                .then_some("VARCHAR")
                .or_else(|| cursor.take("VARCHAR").then_some("VARCHAR"))
        }
        _ => None,
    };
    match (name.as_str(), second) {
        ("LONG", Some("BLOB")) => name = "MEDIUMBLOB".to_owned(),
        ("LONG", _) => name = "MEDIUMTEXT".to_owned(),
        ("CHARACTER" | "CHAR" | "NATIONAL" | "NCHAR", Some(_)) => name = "VARCHAR".to_owned(),
        ("CHARACTER" | "NATIONAL" | "NCHAR", None) => name = "CHAR".to_owned(),
        _ => {}
    }
    if cursor.sign('(') {
        if matches!(name.as_str(), "ENUM" | "SET") {
            loop {
                column.words.push(cursor.text()?);
                if !cursor.sign(',') {
                    break;
                }
            }
        } else {
            column.length = Some(cursor.number()?.parse().ok()?);
            if cursor.sign(',') {
                column.scale = Some(cursor.number()?.parse().ok()?);
            }
        }
        cursor.sign(')').then_some(())?;
    }
    for attribute in ["UNSIGNED", "SIGNED", "ZEROFILL"] {
        if cursor.take(attribute) && attribute != "SIGNED" {
            name = format!("{name} {attribute}");
        }
    }
    if name.ends_with("ZEROFILL") && !name.contains("UNSIGNED") {
        name = name.replace("ZEROFILL", "UNSIGNED ZEROFILL");
    }
    column.type_name = name;
    Some(())
}

fn attribute(cursor: &mut Cursor, column: &mut Column, keys: &mut KeyWords) -> Option<()> {
    if cursor.take("NOT") {
        column.optional = !cursor.take("NULL") && column.optional;
    } else if cursor.take("NULL") {
        column.optional = true;
    } else if cursor.take("DEFAULT") {
        column.default = default(cursor);
    } else if cursor.take("AUTO_INCREMENT") {
        column.auto_increment = true;
    } else if cursor.take("PRIMARY") {
        keys.primary = cursor.take("KEY");
    } else if cursor.take("UNIQUE") {
        keys.unique = true;
        cursor.take("KEY");
    } else if cursor.take("GENERATED") || cursor.take("AS") {
        column.generated = true;
        while cursor.peek().is_some_and(|token| *token != Token::Sign('(')) {
            cursor.next();
        }
        cursor.skip_brackets();
    } else if cursor.take("CHARSET") || cursor.take("CHARACTER") {
        cursor.take("SET");
        column.charset = Some(cursor.any_text()?);
    } else if cursor.take("COLLATE") {
        let collation = cursor.any_text()?;
        let charset = collation.split('_').next().unwrap_or_default().to_owned();
        column.charset.get_or_insert(charset);
    } else if cursor.take("COMMENT") {
        cursor.any_text()?;
    } else if cursor.take("ON") {
        // ON UPDATE CURRENT_TIMESTAMP
        cursor.next();
        cursor.next();
        cursor.skip_brackets();
    } else {
        // CHECK, REFERENCES, INVISIBLE, COLUMN_FORMAT and what is to come.
        cursor.next();
        cursor.skip_brackets();
    }
    Some(())
}

/// Reads a default; `None` for null and for what the server computes.
fn default(cursor: &mut Cursor) -> Option<String> {
    let sign = if cursor.sign('-') { "-" } else { "" };
    cursor.sign('+');
    match cursor.next()? {
        Token::Text(text) => Some(text),
        Token::Number(number) => Some(format!("{sign}{number}")),
        Token::Word(word) if word.eq_ignore_ascii_case("TRUE") => Some("1".to_owned()),
        Token::Word(word) if word.eq_ignore_ascii_case("FALSE") => Some("0".to_owned()),
        // b'101' and X'1F', which are one token and a text.
        Token::Word(word) if word.eq_ignore_ascii_case("b") => {
            cursor.text().map(|bits| format!("b'{bits}'"))
        }
        Token::Word(word) if word.eq_ignore_ascii_case("x") => {
            cursor.text().map(|digits| format!("x'{digits}'"))
        }
        Token::Word(word) if word.starts_with('_') => cursor.text(),
        Token::Sign('(') => {
            cursor.back();
            cursor.skip_brackets();
            None
        }
        Token::Word(word) => {
            cursor.skip_brackets();
            let now = ["CURRENT_TIMESTAMP", "NOW", "LOCALTIME", "LOCALTIMESTAMP"];
            now.iter().any(|known| word.eq_ignore_ascii_case(known)).then(|| "now".to_owned())
        }
        _ => None,
    }
}
