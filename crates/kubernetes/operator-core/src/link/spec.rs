//! The spec of a KafkaMirrorLink.

use serde_json::{Value, json};

use super::calls::State;
use crate::connect::connection::Connection;
use crate::{Pass, Reader, Step, declared};

pub(super) struct Spec {
    pub(super) source: Connection,
    pub(super) options: Value,
    pub(super) state: State,
    pub(super) fence: Option<bool>,
}

impl Spec {
    pub(super) fn read(pass: &Pass<'_>) -> Step<Self> {
        let reader = Reader::new(pass.object.spec());
        // With a misspelt filter, the link would copy everything.
        let spec = reader.root().strict();
        declared::read(&spec);
        let source = spec.get("source").required();
        // Free properties could make the operator send its own files to the source.
        source.get("authentication").get("type").one_of(&[
            "tls",
            "scram-sha-256",
            "scram-sha-512",
            "plain",
        ]);
        let filter = |name| {
            let [include, exclude] =
                ["include", "exclude"].map(|it| spec.get(name).get(it).strings());
            json!({"include": include, "exclude": exclude})
        };
        let mut options = json!({
            "topics": filter("topics"),
            "groups": filter("groups"),
            "acl_principals": filter("aclPrincipals"),
            "throttle": spec.get("throttleBytesPerSecond").int(1..=i64::MAX),
            "replication_factor": spec.get("replicationFactor").int(1..=i16::MAX.into()),
        });
        for name in ["acls", "quotas", "schemas", "users", "services"] {
            options[name] = spec.get(name).bool().unwrap_or(true).into();
        }
        // The stored options, with which these are compared, leave out `false`.
        if spec.get("deletions").bool() == Some(true) {
            options["deletions"] = true.into();
        }
        let state = spec.get("state").one_of(&["mirroring", "paused", "promoted", "failedOver"]);
        let found = Self {
            source: Connection::read(&source),
            options,
            state: serde_json::from_value(state.into()).unwrap_or(State::Mirroring),
            fence: spec.get("fence").bool(),
        };
        pass.accept(&reader).map(|()| found)
    }
}
