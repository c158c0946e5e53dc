//! `ottla user adopt`.

use kafka_tools::error::Error;
use wire::Str;

use super::super::Context;
use super::authorization;

/// Keeps the ACLs that a deleted user has left, for whoever has its name.
pub(super) async fn run(context: &mut Context<'_>, name: &str) -> Result<(), Error> {
    let rules = context.admin.adopt_acls(&Str::copy_from(name)).await?;
    if rules.is_empty() {
        return Err(Error::Refused(format!(
            "no ACL or role names user {name}; `ottla risk list` shows what deleted users have left"
        )));
    }
    let resources = authorization::in_words(&rules);
    context.terminal.print_error(format!("user {name} keeps its ACLs and roles: {resources}"));
    Ok(())
}
