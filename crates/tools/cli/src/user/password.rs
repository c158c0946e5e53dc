//! Generates a password, stores its SCRAM credentials, and hands it to the operator.

use client_core::Error as ClientError;
use kafka_tools::error::Error;
use wire::{ErrorCode, Str};

use super::super::Context;
use super::connection::Connection;

/// A password that the cluster does not know yet.
pub(crate) struct NewPassword<'a> {
    user: &'a str,
    password: String,
    connection: Connection,
    /// The file of `--save`; without one the password is printed.
    save: Option<&'a str>,
}

impl<'a> NewPassword<'a> {
    /// Generates a password. With `--save` it is written beside that file now, so that a path that
    /// is not writable fails before the cluster changes, and an existing file stays until it has.
    pub(crate) async fn generate(
        context: &Context<'_>,
        user: &'a str,
        save: Option<&'a str>,
    ) -> Result<Self, Error> {
        let password = random(context);
        // Now, because a new password can end this command's own login.
        let connection = Box::pin(Connection::new(context, user, password.clone())).await;
        if let Some(path) = save {
            let files = context.env.files();
            let failed = |reason: &dyn std::fmt::Display| {
                Error::Refused(format!("cannot write {path}: {reason}; nothing was changed"))
            };
            if path.is_empty() || files.metadata(path).is_ok_and(|found| found.is_dir) {
                return Err(failed(&"--save requires a file name"));
            }
            let text = connection.java();
            files.write_secret(staged(path), text.as_bytes()).map_err(|error| failed(&error))?;
        }
        Ok(Self { user, password, connection, save })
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
        if let Err(error) = context.admin.set_password(&user, &self.password).await {
            if matches!(error, ClientError::Refused { code: ErrorCode::PolicyViolation, .. }) {
                self.discard(context);
            } else if let Some(path) = self.save {
                // After a timeout the password may be valid all the same.
                context.terminal.print_error(format!("the new password is in {}", staged(path)));
            }
            return Err(error.into());
        }
        let Some(path) = self.save else {
            return self.connection.print(context);
        };
        context.env.files().rename(staged(path), path).map_err(|error| {
            let staged = staged(path);
            Error::Refused(format!("cannot write {path}: {error}; the password is in {staged}"))
        })
    }
}

pub(super) fn random(context: &Context<'_>) -> String {
    client_core::new_user::random_password(context.admin.cluster().env())
}

fn staged(path: &str) -> String {
    format!("{path}.new")
}
