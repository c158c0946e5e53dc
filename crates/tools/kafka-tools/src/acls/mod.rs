//! `kafka-acls`: lists, adds and removes ACLs.

mod names;
mod options;
mod wanted;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead as _, IsTerminal as _};

use client_core::{AclRule, Admin, ResourcePattern};
use env::Env;

use crate::connect::admin;
use crate::error::Error;
use crate::exception::shown;
use crate::options::{Given, Refused};
use crate::terminal::Terminal;
use wanted::{Wanted, rules};

pub(crate) use names::shown_acl;
pub(crate) use options::OPTIONS;

/// The maximum length of an answer at the terminal.
const ANSWER_MAX: usize = 64;

pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    let action = options::check(given)?;
    let result = act(env, given, terminal, action).await;
    let reason = match result {
        Err(Error::Client(error)) => shown(&error),
        Err(Error::Refused(reason)) => reason,
        other => return other,
    };
    terminal.print(format!("Error while executing ACL command: {reason}"))?;
    Err(Error::AlreadyReported)
}

async fn act(env: &Env, given: &Given, terminal: &mut Terminal, action: &str) -> Result<(), Error> {
    let pattern_type = wanted::pattern_type(given)?;
    if action == "add" && !["LITERAL", "PREFIXED"].contains(&names::pattern_name(pattern_type)) {
        return Err(Error::Usage(Refused(format!(
            "A '--resource-pattern-type' value of '{}' is not valid when adding acls.",
            names::pattern_name(pattern_type)
        ))));
    }
    match action {
        "list" => {
            let admin = admin(env, given, terminal).await?;
            list(&admin, given, terminal).await
        }
        "add" => {
            let wanted = rules(given)?;
            if wanted.values().any(BTreeSet::is_empty) {
                return Err(Error::Usage(Refused(
                    "You must specify one of: --allow-principal, --deny-principal when trying to \
                     add ACLs."
                        .to_owned(),
                )));
            }
            let admin = admin(env, given, terminal).await?;
            add(&admin, wanted, terminal).await
        }
        _ => {
            let wanted = rules(given)?;
            let admin = admin(env, given, terminal).await?;
            remove(&admin, wanted, given.has("force"), terminal).await
        }
    }
}

/// Lists ACLs one per line, as Apache Kafka's tool shows those that it adds or removes.
fn lines<'a>(rules: impl IntoIterator<Item = &'a AclRule>) -> String {
    let rules = rules.into_iter().map(|rule| format!("\t{}", names::rule(rule)));
    rules.collect::<Vec<_>>().join("\n")
}

async fn add(admin: &Admin, wanted: Wanted, terminal: &mut Terminal) -> Result<(), Error> {
    for (resource, rules) in &wanted {
        rules.iter().try_for_each(|rule| client_core::check_entered_acl(resource, rule))?;
    }
    for (resource, rules) in wanted {
        let there = admin.describe_acls(Some(&resource)).await?;
        let mut new = Vec::new();
        for rule in rules {
            if there.iter().any(|(pattern, there)| *pattern == resource && *there == rule) {
                terminal.print(format!(
                    "Acl (pattern={}, entry={}) already exists.",
                    names::shown(&resource),
                    names::rule(&rule)
                ))?;
            } else {
                new.push(rule);
            }
        }
        if new.is_empty() {
            continue;
        }
        let (resource_shown, rules) = (names::shown(&resource), lines(&new));
        terminal.print(format!("Adding ACLs for resource `{resource_shown}`: \n {rules}\n"))?;
        admin.create_acls(&resource, &new).await?;
    }
    Ok(())
}

async fn remove(
    admin: &Admin,
    wanted: Wanted,
    is_sure: bool,
    terminal: &mut Terminal,
) -> Result<(), Error> {
    for (resource, rules) in wanted {
        let shown = names::shown(&resource);
        let question = if rules.is_empty() {
            format!("Are you sure you want to delete all ACLs for resource filter `{shown}`? (y/n)")
        } else {
            format!(
                "Are you sure you want to remove ACLs: \n {}\n from resource filter `{shown}`? (y/n)",
                lines(&rules)
            )
        };
        if is_sure || agrees(&question, terminal)? {
            let rules: Vec<AclRule> = rules.into_iter().collect();
            admin.delete_acls(&resource, &rules).await?;
        }
    }
    Ok(())
}

/// Asks the user at the terminal for a confirmation.
///
/// # Errors
/// The input has ended.
fn agrees(question: &str, terminal: &mut Terminal) -> Result<bool, Error> {
    terminal.print(question)?;
    terminal.flush()?;
    let input = std::io::stdin();
    if !input.is_terminal() {
        let text = "cannot ask for confirmation because standard input is closed; add \
                    --force to remove without a prompt";
        return Err(Error::Refused(text.to_owned()));
    }
    let mut answer = String::new();
    let mut input = std::io::Read::take(input.lock(), ANSWER_MAX as u64);
    input.read_line(&mut answer)?;
    Ok(answer.trim().eq_ignore_ascii_case("y"))
}

async fn list(admin: &Admin, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    let filters = wanted::resources(given)?;
    let principals = given.all("principal").iter().map(|name| wanted::principal(name));
    let principals = principals.collect::<Result<BTreeSet<_>, _>>()?;
    let mut found = if filters.is_empty() { admin.describe_acls(None).await? } else { Vec::new() };
    for filter in &filters {
        found.extend(admin.describe_acls(Some(filter)).await?);
    }
    let mut rules: BTreeMap<ResourcePattern, BTreeSet<AclRule>> = BTreeMap::new();
    for (resource, rule) in found {
        rules.entry(resource).or_default().insert(rule);
    }
    if principals.is_empty() {
        return tell(&rules, |_| true, terminal);
    }
    for principal in principals {
        terminal.print(format!("ACLs for principal `{principal}`"))?;
        tell(&rules, |rule| rule.principal == principal, terminal)?;
    }
    Ok(())
}

fn tell(
    rules: &BTreeMap<ResourcePattern, BTreeSet<AclRule>>,
    is_shown: impl Fn(&AclRule) -> bool,
    terminal: &mut Terminal,
) -> Result<(), Error> {
    for (resource, rules) in rules {
        let rules: Vec<&AclRule> = rules.iter().filter(|rule| is_shown(rule)).collect();
        if !rules.is_empty() {
            let (resource, rules) = (names::shown(resource), lines(rules));
            terminal.print(format!("Current ACLs for resource `{resource}`:\n{rules}\n"))?;
        }
    }
    Ok(())
}
