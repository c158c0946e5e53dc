//! `ottla why-denied`.

use std::net::IpAddr;

use kafka_tools::error::Error;
use security::{Decision, Principal};
use serde_json::json;

use super::super::{Context, Format};
use super::{ELSEWHERE, Question, Rights, reason};

/// The options of `ottla why-denied`.
#[derive(Debug, clap::Args)]
pub struct Denial {
    /// The user, such as ann or User:ann.
    user: String,
    /// The operation and the resource.
    #[command(flatten)]
    question: Question,
    /// The client's IP address. The default is an address that no ACL mentions.
    #[arg(long, value_name = "ADDRESS")]
    host: Option<IpAddr>,
}

impl Denial {
    /// Says whether it is allowed, by which rule, and how to allow it.
    pub(in super::super) async fn run(&self, context: &mut Context<'_>) -> Result<(), Error> {
        let Question { operation, target } = &self.question;
        let name = match self.user.contains(':') {
            true => self.user.clone(),
            false => format!("User:{}", self.user),
        };
        let principal = name.parse::<Principal>();
        let principal = principal.map_err(|error| Error::Refused(error.to_string()))?;
        let rights = Rights::read(context).await?;
        let host = self.host.unwrap_or(ELSEWHERE);
        let decision = rights.decide(&principal, *operation, target.resource(), host);
        let (allowed, reason) = (decision.is_allowed(), reason(&decision));
        if context.format == Format::Json {
            let object = json!({
                "user": name,
                "operation": operation.to_string(),
                "resource": target.resource().to_string(),
                "allowed": allowed,
                "because": reason,
            });
            context.terminal.say(format!("{object:#}"))?;
            return Ok(());
        }
        let word = if allowed { "allowed" } else { "denied" };
        context.terminal.say(format!("{word}: {reason}"))?;
        if allowed {
            return Ok(());
        }
        context.terminal.say(match decision {
            Decision::Acl(_) => {
                "A DENY ACL overrides every ALLOW ACL: remove it with kafka-acls --remove."
                    .to_owned()
            }
            _ => format!(
                "To allow it: ottla kafka-acls --add --allow-principal {name} --operation \
                 {operation} {} --bootstrap-server ...",
                target.acl_option()
            ),
        })?;
        if !rights.knows_settings {
            context.terminal.say(format!(
                "(Unless {name} is in super.users, which the brokers do not expose.)"
            ))?;
        }
        Ok(())
    }
}
