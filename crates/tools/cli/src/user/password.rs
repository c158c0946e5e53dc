//! Generates a password, stores its SCRAM credentials, and hands it to the operator.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use client_core::ScramChange;
use kafka_tools::error::Error;
use security::ScramHash;
use wire::Str;

use super::super::Context;
use super::connection::Connection;

/// The PBKDF2 iterations of a credential.
const ITERATIONS: i32 = 8_192;

/// A password that the cluster does not know yet.
pub(crate) struct NewPassword<'a> {
    user: &'a str,
    password: String,
    /// The file of `--save`; without one the password is printed.
    save: Option<&'a str>,
}

impl<'a> NewPassword<'a> {
    /// Generates a password. With `--save` it is written beside that file now, so that a path that
    /// is not writable fails before the cluster changes, and an existing file stays until it has.
    pub(crate) fn generate(
        context: &Context<'_>,
        user: &'a str,
        save: Option<&'a str>,
    ) -> Result<Self, Error> {
        let mut random = [0; 24];
        context.env.random().fill(&mut random);
        // Letters and digits need no quotes anywhere.
        let password = URL_SAFE_NO_PAD.encode(random).replace(['-', '_'], "x");
        if let Some(path) = save {
            let files = context.env.files();
            let failed = |reason: &dyn std::fmt::Display| {
                Error::Refused(format!("cannot write {path}: {reason}; nothing was changed"))
            };
            if path.is_empty() || files.metadata(path).is_ok_and(|found| found.is_dir) {
                return Err(failed(&"--save requires a file name"));
            }
            let text = Connection::new(context, user, password.clone()).java();
            files.write_secret(staged(path), text.as_bytes()).map_err(|error| failed(&error))?;
        }
        Ok(Self { user, password, save })
    }

    /// Removes what [`NewPassword::generate`] has written.
    pub(crate) fn discard(self, context: &Context<'_>) {
        if let Some(path) = self.save {
            // It holds no valid password, so it is harmless if it stays.
            _ = context.env.files().remove_file(staged(path));
        }
    }

    /// Makes it the user's password, and saves or prints the client configuration.
    pub(crate) async fn activate(self, context: &mut Context<'_>) -> Result<(), Error> {
        let user = Str::copy_from(self.user);
        // A request may name a user only once.
        for hash in [ScramHash::Sha256, ScramHash::Sha512] {
            let change = credential(context, hash, &self.password);
            if let Err(error) = context.admin.alter_scram(&user, vec![change]).await {
                // After a timeout the password may be valid all the same.
                if let Some(path) = self.save {
                    context.terminal.complain(format!("the new password is in {}", staged(path)));
                }
                return Err(error.into());
            }
        }
        let Some(path) = self.save else {
            return Connection::new(context, self.user, self.password).print(context);
        };
        context.env.files().rename(staged(path), path).map_err(|error| {
            let staged = staged(path);
            Error::Refused(format!("cannot write {path}: {error}; the password is in {staged}"))
        })
    }
}

fn staged(path: &str) -> String {
    format!("{path}.new")
}

fn credential(context: &Context<'_>, hash: ScramHash, password: &str) -> ScramChange {
    let mut salt = vec![0; 16];
    context.env.random().fill(&mut salt);
    let salted_password = hash.salted(password, &salt, ITERATIONS);
    ScramChange::Upsert { mechanism: hash.code(), iterations: ITERATIONS, salt, salted_password }
}
