//! Subjects and connectors, for which permissions on a topic or on the cluster count too.

use security::Operation::{Alter, Describe, DescribeConfigs, Read, Write};
use security::{Asked, Decision, Operation, Resource, ServiceResource};

use super::Rights;

/// Decides as the resource's service does, or else as a broker.
pub(super) fn decide<'a>(rights: &'a Rights, asked: &Asked<'a>) -> Decision<'a> {
    let on = |operation: Operation, resource: Resource<'a>| {
        rights.authorizer.decide(&rights.rules, &Asked { operation, resource, ..*asked })
    };
    let service = match asked.resource {
        Resource::User(name) => ServiceResource::parse(name),
        _ => None,
    };
    let Some((kind, name)) = service else { return on(asked.operation, asked.resource) };
    let with_fallback = |operation: Operation| match (on(operation, asked.resource), kind) {
        (Decision::WithoutAcls { .. } | Decision::NotAllowed, ServiceResource::Subject) => {
            // The name follows the context in `:.context:name`.
            let local = name.strip_prefix(":.").and_then(|it| it.split_once(':'));
            ServiceResource::topics_of_subject(local.map_or(name, |it| it.1))
                .map(|topic| on(operation, Resource::Topic(topic)))
                .find(Decision::is_allowed)
        }
        (Decision::WithoutAcls { .. } | Decision::NotAllowed, ServiceResource::Connector) => {
            Some(on(if operation == Describe { Describe } else { Alter }, Resource::Cluster))
        }
        (decision, _) => Some(decision),
    };
    let implying: &[Operation] = match (kind, asked.operation) {
        (ServiceResource::Subject, Read) => &[Write],
        (ServiceResource::Subject, DescribeConfigs) => &[Read, Write],
        _ => &[],
    };
    with_fallback(asked.operation)
        .or_else(|| implying.iter().filter_map(|it| with_fallback(*it)).find(Decision::is_allowed))
        .unwrap_or(Decision::NotAllowed)
}

#[cfg(test)]
mod tests {
    use security::{Groups, Principal, Role, RoleBinding, Scope};

    use super::super::question::Target;
    use super::super::{ELSEWHERE, Settings};
    use super::*;

    #[test]
    fn a_subject_follows_its_topic_and_a_connector_the_cluster() {
        let grant = |role: &str, scope: Scope| {
            RoleBinding::new(Role::named(role).unwrap(), "User:ann", scope).unwrap().acls()
        };
        let orders = Scope::Topic("orders".to_owned());
        let acls = [grant("DeveloperWrite", orders), grant("Operator", Scope::Cluster)].concat();
        let super_users = String::new();
        let settings = Settings {
            super_users,
            allows_without_acls: false,
            is_complete: true,
            names: system_topics::Names::default(),
            readers: metadata::SecretReaders::All,
        };
        let rights = Rights::new(acls, settings).unwrap();
        let (ann, groups) = ("User:ann".parse::<Principal>().unwrap(), Groups::NONE);
        for (operation, name, is_allowed) in [
            (Read, "subject:orders-value", true),
            (Read, "subject:wages-value", false),
            (Describe, "connector:sink", true),
            (Alter, "connector:sink", false),
        ] {
            let target: Target = name.parse().unwrap();
            let decision = rights.decide((&ann, &groups), operation, target.resource(), ELSEWHERE);
            assert_eq!(decision.is_allowed(), is_allowed, "{operation} {name}");
        }
    }
}
