//! Creates, pauses, resumes, promotes and fails over mirror links. The brokers do the work, and the
//! link's report shows the progress.

use mirror::{Command, Fencing, LinkOptions, LinkReport, Links, Phase, Scope};
use serde::Deserialize;
use web::Response;

use super::reverse::Login;
use super::{Mode, Plan};
use crate::api::authorization::{Right, need};
use crate::call::{Call, json as answer};
use crate::error::{Error, source_alive};

/// A misspelled field must not turn the switch of one topic into that of the whole link.
#[derive(Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Request {
    topics: Vec<String>,
    groups: Vec<String>,
    fence: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewLink {
    name: String,
    from: String,
    #[serde(default)]
    login: Login,
    #[serde(default)]
    topics: Vec<String>,
}

pub(super) async fn create(mut call: Call) -> Result<Response, Error> {
    let mut links = open_all(&call).await?;
    let new: NewLink = call.json().await?;
    let (source, mut options) = (new.login.at(new.from)?, LinkOptions::default());
    options.topics.include = new.topics;
    links.create(&new.name, &source, options).await?;
    answer(&serde_json::json!({"name": new.name}))
}

/// Reads the links for an administrator.
async fn open_all(call: &Call) -> Result<Links, Error> {
    need(call, Right::Alter).await?;
    // Opening the links would wait for a topic that the user cannot see.
    for topic in call.cluster().metadata(Some(&[mirror::STATE_TOPIC.into()])).await?.topics {
        if topic.error_code == wire::ErrorCode::TopicAuthorizationFailed.code() {
            return Err(Error::new(
                403,
                format!("Mirror links require access to the topic {}", mirror::STATE_TOPIC),
            ));
        }
    }
    Ok(Links::open(call.cluster()).await?)
}

/// Reads the links, with the report of the one in the path.
pub(super) async fn open(call: &Call) -> Result<(Links, LinkReport), Error> {
    let links = open_all(call).await?;
    let link = links.report(call.argument(0)).map_err(|it| Error::not_found(it.to_string()))?;
    Ok((links, link))
}

pub(super) async fn command(mut call: Call, mode: Mode) -> Result<Response, Error> {
    let command = match call.argument(1) {
        "pause" => Command::Pause,
        "resume" => Command::Resume,
        "promote" => Command::Promote,
        "failover" => Command::Failover,
        other => return Err(Error::not_found(format!("a mirror link has no command '{other}'"))),
    };
    let (links, link) = open(&call).await?;
    let request: Request = call.json().await?;
    let is_switch = matches!(command, Command::Promote | Command::Failover);
    if !is_switch && request != Request::default() {
        return Err(Error::bad_request("only promote and failover take topics, groups and fence"));
    }
    let fence = Fencing::from_choice(request.fence);
    let scope = Scope { topics: request.topics, groups: request.groups, fence };
    match mode {
        Mode::Plan if is_switch => {
            return answer(&plan_switch(&links, link, command, scope).await?);
        }
        Mode::Plan => return answer(&pause_or_resume(&link, command)),
        Mode::Execute if is_switch => links.switch(&link.name, command, &scope).await?,
        Mode::Execute => links.command(&link.name, command).await?,
    }
    // The command is stored even if the page's snapshot cannot be refreshed.
    _ = call.console.survey().after_change().await;
    answer(&links.report(&link.name)?)
}

async fn plan_switch(
    links: &Links,
    link: LinkReport,
    command: Command,
    mut scope: Scope,
) -> Result<Plan, Error> {
    let mut plan = Plan::default();
    let fences = match links.decide_fence(&link.name, command, &scope).await {
        Err(mirror::Error::SourceAlive(alive)) => {
            plan.blocked = Some(source_alive(&alive));
            false
        }
        decided => decided?,
    };
    scope.fence = Fencing::from_choice(Some(fences));
    let switch = links.plan(&link.name, command, &scope).await?;
    plan.steps = switch.steps;
    plan.warnings = switch.warnings;
    plan.warnings.extend(switch.loss);
    plan.warnings.extend(link.problems);
    plan.warnings.extend(link.not_copied.iter().map(|it| format!("Not copied: {it}")));
    Ok(plan)
}

fn pause_or_resume(link: &LinkReport, command: Command) -> Plan {
    let (mut plan, source) = (Plan::default(), &link.source);
    if link.phase == Phase::Stopping || link.phase.has_ended() {
        plan.blocked = Some(format!("The link is {}, which is final.", link.phase.name()));
        return plan;
    }
    if link.phase == Phase::Promoting || link.is_switching_part {
        plan.steps.push("Cancel the promotion that is waiting.".to_owned());
    }
    if command == Command::Pause {
        plan.steps.push(format!("Stop copying from {source}. The mirror topics stay read-only."));
        let warning = "Until the link is resumed, a failover loses everything written from now on.";
        plan.warnings.push(warning.to_owned());
    } else {
        plan.steps.push(format!("Continue copying from {source}."));
    }
    plan
}
