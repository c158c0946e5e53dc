//! What a record's parts become, such as `id=key.id, name=value.name, made=now()`.

/// Where the value of a column comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A field of the key, or all of it.
    Key(Option<String>),
    Value(Option<String>),
    Header(String),
    /// A new UUID of this moment.
    Now,
}

/// A column, or a variable of a statement of one's own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mapped {
    pub(crate) column: String,
    pub(crate) origin: Origin,
}

/// Reads a mapping. `Err` says what is wrong with it.
pub(crate) fn read(text: &str) -> Result<Vec<Mapped>, String> {
    let mut rest = text;
    let mut all: Vec<Mapped> = Vec::new();
    loop {
        let (column, after) = name(rest)?;
        let after = after.strip_prefix('=');
        let after = after.ok_or_else(|| format!("is missing '=' after column {column:?}"))?;
        let (field, after) = name(after)?;
        if all.iter().any(|known| known.column == column) {
            return Err(format!("maps column {column:?} twice"));
        }
        all.push(Mapped { column, origin: origin(&field)? });
        rest = match after.strip_prefix(',') {
            Some(rest) => rest,
            None if after.is_empty() => return Ok(all),
            None => return Err(format!("has {after:?} where a comma is expected")),
        };
    }
}

/// Takes a name, which may be in quotes, and the blanks around it.
fn name(text: &str) -> Result<(String, &str), String> {
    let text = text.trim_start();
    let Some(mut rest) = text.strip_prefix('"') else {
        let (name, rest) = text.split_at(text.find([',', '=']).unwrap_or(text.len()));
        return match name.trim_end() {
            "" => Err("contains an empty name".to_owned()),
            name => Ok((name.to_owned(), rest)),
        };
    };
    let mut name = String::new();
    loop {
        let (part, after) = rest.split_once('"').ok_or("contains an unterminated quote")?;
        name.push_str(part);
        // Two quotes are one.
        match after.strip_prefix('"') {
            Some(after) => {
                name.push('"');
                rest = after;
            }
            None => return Ok((name, after.trim_start())),
        }
    }
}

fn origin(field: &str) -> Result<Origin, String> {
    Ok(match field.split_once('.') {
        Some(("key", field)) => Origin::Key(Some(field.to_owned())),
        Some(("value", field)) => Origin::Value(Some(field.to_owned())),
        Some(("header", name)) => Origin::Header(name.to_owned()),
        None if field == "key" => Origin::Key(None),
        None if field == "value" => Origin::Value(None),
        None if field == "now()" => Origin::Now,
        _ => {
            return Err(format!(
                "has the invalid field {field:?}; use key, value, key.NAME, value.NAME, \
                 header.NAME or now()"
            ));
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mappings_are_read_or_refused() {
        let read_all = read(r#"id = key, "Full ""Name""=value.name,by=header.who ,at=now()"#);
        let error = read_all.expect_err("a quote is open");
        assert_eq!(error, "contains an unterminated quote");
        let found = read(r#"id = key, "Full ""Name"""=value.a.b,by=header.who ,at=now()"#);
        let wanted = [
            ("id", Origin::Key(None)),
            ("Full \"Name\"", Origin::Value(Some("a.b".to_owned()))),
            ("by", Origin::Header("who".to_owned())),
            ("at", Origin::Now),
        ];
        let wanted = wanted.map(|(column, origin)| Mapped { column: column.to_owned(), origin });
        assert_eq!(found, Ok(wanted.into()));
        for wrong in ["", "a", "a=", "a=b", "a=key,", "a=key b=key", "a=key,a=value", "=key"] {
            assert!(read(wrong).is_err(), "{wrong:?}");
        }
    }
}
