//! ACLs whose meaning at the HTTP services changes with an upgrade.

use std::collections::BTreeSet;

use metadata::Acl;
use security::{Operation, Role};
use wire::acl::{ALL, ALLOW, TOPIC};

use super::Findings;

fn holder(acl: &Acl) -> &str {
    Role::split(&acl.principal).1
}

pub(super) fn look(acls: &[Acl], findings: &mut Findings) {
    findings.affected(
        "ACLs with a host will apply to the client's address at the HTTP services too, for",
        acls.iter().filter(|acl| acl.host != "*").map(holder),
        "Check that they name the addresses of the clients, not those of the nodes.",
    );
    let allowing = |operations: &[i8]| {
        let of_topics =
            acls.iter().filter(|it| it.resource_type == TOPIC && it.permission_type == ALLOW);
        let found = of_topics.filter(|acl| operations.contains(&acl.operation));
        found.map(|it| (holder(it), it.pattern_type, &*it.resource_name)).collect::<BTreeSet<_>>()
    };
    let writers = allowing(&[Operation::Write.code()]);
    for (operation, what) in [
        (Operation::Delete, "delete its subjects"),
        (Operation::AlterConfigs, "set the compatibility of its subjects"),
    ] {
        findings.affected(
            &format!("WRITE on a topic will no longer suffice to {what}, which can affect"),
            writers.difference(&allowing(&[operation.code(), ALL])).map(|it| it.0),
            &format!("Grant {operation} to those who need it."),
        );
    }
}
