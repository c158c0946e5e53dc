//! `ottla whoami`.

use kafka_tools::error::Error;
use serde_json::json;
use wire::Str;

use crate::show::printable;
use crate::{Context, Format};

pub(super) async fn run(context: &mut Context<'_>) -> Result<(), Error> {
    let unsupported =
        "the broker does not describe principals: it is Apache Kafka or an older Ottla";
    let own =
        context.admin.whoami().await?.ok_or_else(|| Error::Refused(unsupported.to_owned()))?;
    let tenant = Some(own.tenant.as_str()).filter(|tenant| !tenant.is_empty());
    let local = tenant.and_then(|tenant| own.name.strip_prefix(tenant)?.strip_prefix('/'));
    let principal = format!("User:{}", local.unwrap_or(&own.name));
    let groups: Vec<&str> = own.groups.iter().map(Str::as_str).collect();
    if context.format == Format::Json {
        let object = json!({
            "principal": principal,
            "source": own.source.as_str(),
            "tenant": tenant,
            "groups": groups,
            "groups_complete": !own.has_unknown_groups,
            "super_user": own.is_super_user,
            "address": own.address.as_str(),
        });
        return Ok(context.terminal.print(format!("{object:#}"))?);
    }
    let groups = if groups.is_empty() { "-".to_owned() } else { groups.join(", ") };
    for (label, value) in [
        ("Principal", principal.as_str()),
        ("Source", own.source.as_str()),
        ("Tenant", tenant.unwrap_or("-")),
        ("Groups", groups.as_str()),
        ("Super user", if own.is_super_user { "yes" } else { "no" }),
        ("Address", own.address.as_str()),
    ] {
        context.terminal.print(format!("{label:10}  {}", printable(value)))?;
    }
    if own.has_unknown_groups {
        context.terminal.print(crate::authorization::INCOMPLETE_GROUPS)?;
    }
    Ok(())
}
