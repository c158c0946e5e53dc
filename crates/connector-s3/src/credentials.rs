//! Who writes: from the settings, or where Amazon's own tools find it.
//!
//! Servers of metadata are never asked.

use std::path::PathBuf;

use env::Files;

use crate::sign::Credentials;

/// What the process was started with; tests give their own.
pub(crate) type Variables<'a> = &'a (dyn Fn(&str) -> Option<String> + Sync);

/// Looks into the variables, then into the files of Amazon's tools.
pub(crate) fn find(files: &Files, variable: Variables<'_>) -> Option<Credentials> {
    if let (Some(key), Some(secret)) =
        (variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"))
    {
        return Some(Credentials { key, secret, session: variable("AWS_SESSION_TOKEN") });
    }
    let path = file(variable, "AWS_SHARED_CREDENTIALS_FILE", "credentials")?;
    let text = String::from_utf8(files.read(path).ok()?).ok()?;
    let get = |name: &str| entry(&text, &profile(variable), name);
    Some(Credentials {
        key: get("aws_access_key_id")?,
        secret: get("aws_secret_access_key")?,
        session: get("aws_session_token"),
    })
}

/// The region that those tools would use.
pub(crate) fn region(files: &Files, variable: Variables<'_>) -> Option<String> {
    if let Some(region) = variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION")) {
        return Some(region);
    }
    let path = file(variable, "AWS_CONFIG_FILE", "config")?;
    let text = String::from_utf8(files.read(path).ok()?).ok()?;
    let profile = match profile(variable) {
        name if name == "default" => name,
        name => format!("profile {name}"),
    };
    entry(&text, &profile, "region")
}

fn profile(variable: Variables<'_>) -> String {
    variable("AWS_PROFILE").unwrap_or_else(|| "default".to_owned())
}

fn file(variable: Variables<'_>, name: &str, usual: &str) -> Option<PathBuf> {
    match variable(name) {
        Some(path) => Some(PathBuf::from(path)),
        None => Some(PathBuf::from(variable("HOME")?).join(".aws").join(usual)),
    }
}

/// Finds `name = value` below `[section]`.
fn entry(text: &str, section: &str, name: &str) -> Option<String> {
    let mut here = false;
    for line in text.lines().map(str::trim) {
        if let Some(title) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            here = title.trim() == section;
        } else if here
            && let Some((key, value)) = line.split_once('=')
            && key.trim() == name
        {
            return Some(value.trim().to_owned());
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_come_before_files() {
        let env = env::Env::sim(1);
        let files = env.files();
        files.create_dir_all("/home/me/.aws").expect("a folder");
        let text = b"[default]\naws_access_key_id = A\naws_secret_access_key=S\n[other]\n\
                     aws_access_key_id=B\naws_secret_access_key=T\naws_session_token=U\n";
        files.write_atomically("/home/me/.aws/credentials", text).expect("a file");
        let of = |pairs: &'static [(&'static str, &'static str)]| {
            let get = move |name: &str| {
                let found = pairs.iter().find(|(known, _)| *known == name);
                found.map(|(_, value)| (*value).to_owned())
            };
            let found = find(files, &get)?;
            Some((found.key, found.secret, found.session))
        };
        let text = |text: &str| text.to_owned();
        assert_eq!(of(&[("HOME", "/home/me")]), Some((text("A"), text("S"), None)));
        let other = Some((text("B"), text("T"), Some(text("U"))));
        assert_eq!(of(&[("HOME", "/home/me"), ("AWS_PROFILE", "other")]), other);
        let own =
            [("HOME", "/home/me"), ("AWS_ACCESS_KEY_ID", "C"), ("AWS_SECRET_ACCESS_KEY", "V")];
        let own: &'static [_] = Box::leak(Box::new(own));
        assert_eq!(of(own), Some((text("C"), text("V"), None)));
        assert_eq!(of(&[("HOME", "/nobody")]), None);
    }
}
