//! Authorization for the topics that the settings of a queue name.
//!
//! Brokers read, copy and delete the records of a queue with their own permissions. So a client
//! that changes the queue's settings must be authorized to do the same.

use config::edit_list;
use metadata::controller::{AlterConfigsResult, ConfigOp, Error, NewConfigs, OpKind, Reason};
use metadata::{ConfigMap, ConfigResource, Image, ResourceType};
use requests::{Operation, RequestContext, Resource};
use wire::{Str, queue};

/// Changes of the settings of one resource.
pub(super) trait Edit {
    fn apply(&self, configs: &mut ConfigMap);
}

impl Edit for Vec<ConfigOp> {
    fn apply(&self, configs: &mut ConfigMap) {
        for ConfigOp { name, kind, value } in self {
            let edited = |operation| {
                let old = configs.get(name).map_or("", |old| old.as_str());
                Some(Str::from(edit_list(old, operation, value.as_deref().unwrap_or_default())))
            };
            let new = match kind {
                OpKind::Set => value.clone(),
                OpKind::Delete => None,
                OpKind::Append => edited(config::Operation::Append),
                OpKind::Subtract => edited(config::Operation::Subtract),
            };
            match new {
                Some(new) => configs.insert(name.clone(), new),
                None => configs.remove(name),
            };
        }
    }
}

impl Edit for NewConfigs {
    fn apply(&self, configs: &mut ConfigMap) {
        *configs =
            self.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect();
    }
}

/// Removes the groups for which the client lacks a permission, and returns their results.
pub(super) fn take_denied(
    context: &RequestContext,
    image: &Image,
    resources: &mut Vec<(ConfigResource, impl Edit)>,
) -> AlterConfigsResult {
    let mut denied = Vec::new();
    resources.retain(|(resource, edit)| {
        if resource.resource_type != ResourceType::Group || !context.access.is_restricted() {
            return true;
        }
        let before = image.configs.get(resource).map(|own| (**own).clone()).unwrap_or_default();
        let mut after = before.clone();
        edit.apply(&mut after);
        let result = check(context, &before, &after);
        let is_allowed = result.is_ok();
        denied.extend((!is_allowed).then(|| (resource.clone(), result)));
        is_allowed
    });
    denied
}

fn check(context: &RequestContext, before: &ConfigMap, after: &ConfigMap) -> Result<(), Error> {
    let mut names = before.keys().chain(after.keys()).filter(|name| queue::is_setting(name));
    if names.all(|name| before.get(name) == after.get(name)) {
        return Ok(());
    }
    let text = |name: &str| after.get(name).map_or("", |value| value.trim());
    let mut needed = vec![(Operation::Write, text(queue::DEAD_LETTER_TOPIC))];
    for topic in text(queue::TOPICS).split(',').map(str::trim) {
        needed.push((Operation::Read, topic));
        if text(queue::TRIM).eq_ignore_ascii_case("true") {
            needed.push((Operation::Delete, topic));
        }
    }
    let is_denied = |(operation, topic): &(Operation, &str)| {
        !topic.is_empty() && !context.may(*operation, Resource::Topic(topic))
    };
    match needed.into_iter().find(is_denied) {
        None => Ok(()),
        Some((operation, topic)) => Err(Error::new(
            Reason::TopicAuthorizationFailed,
            format!(
                "The settings of this queue require the {operation:?} permission on topic {topic}."
            ),
        )),
    }
}
