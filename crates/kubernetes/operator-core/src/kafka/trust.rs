//! Moves running nodes to another key of the cluster CA, without a restart.
//!
//! The operator's Secret holds the progress. First its `ca.crt`, which all nodes get, gains the new
//! CA. When every node accepts a certificate of that CA, the operator's own is replaced, and then
//! those of the nodes. When every node presents one, `ca.crt` loses the old CA.

use serde_json::Value;

use super::authority::{self, Trusted};
use super::calls::Handshake;
use super::names::{self, CONTROLLER_PORT};
use super::plan::Plan;
use crate::cluster::{Ca, OPERATOR_NAME, ORGANIZATION, REPLICATION_PORT};
use crate::kinds::SECRET;
use crate::pki::{Authority, Identity, Inspect, Subject};
use crate::{Object, Step, all, json};

/// The annotation with the hash of the CA certificate that a Secret's certificate was issued under.
const ISSUER: &str = "ottla.io/issuer";

pub(super) struct Trust {
    /// The cluster CA.
    pub(super) authority: Authority,
    cross_signed: String,
    /// What nodes trust in each other.
    pub(super) nodes: String,
    /// What nodes trust in clients.
    pub(super) clients: String,
    /// False while some node would not accept a certificate of the authority.
    is_accepted: bool,
    /// What a replacement of the key waits for.
    pub(super) waiting: Option<String>,
}

pub(super) fn subject(common_name: &str, hosts: Vec<String>) -> Subject {
    Subject {
        common_name: common_name.to_owned(),
        organization: Some(ORGANIZATION.to_owned()),
        hosts,
        has_rsa_key: false,
    }
}

fn identity_in(secret: &Object) -> Option<Identity> {
    Some(Identity {
        certificate: secret.secret_text("tls.crt")?,
        key: secret.secret_text("tls.key")?,
    })
}

impl Trust {
    pub(super) fn reconcile(plan: &Plan<'_>) -> Step<Self> {
        let (cluster, clients) =
            (authority::reconcile(plan, Ca::Cluster), authority::reconcile(plan, Ca::Clients));
        let (Trusted { authority, cross_signed, .. }, clients) = (cluster?, clients?.certificates);
        let (pass, name) = (plan.pass, plan.cluster.operator_secret());
        let secret = pass.get(SECRET, &name);
        let ca = authority.identity.certificate.clone();
        let known = secret.and_then(|secret| secret.secret_text("ca.crt")).unwrap_or_default();
        let nodes = if known.contains(&ca) { known } else { format!("{ca}{known}") };
        let mut trust =
            Self { authority, cross_signed, nodes, clients, is_accepted: true, waiting: None };
        let own = subject(OPERATOR_NAME, Vec::new());
        if let Some(current) = secret.and_then(identity_in).filter(|_| trust.nodes != ca) {
            let inspect =
                Inspect { certificate: current.certificate.clone(), authority: ca.clone() };
            match pass.try_call(&inspect)? {
                Ok(found) if found.is_signed_by_authority => {
                    let late = first_refusing(plan, &current, &ca)?;
                    trust.waiting =
                        late.map(|pod| format!("pod {pod} has not loaded its new certificate"));
                    if trust.waiting.is_none() {
                        trust.nodes = ca;
                    }
                }
                // With expired certificates no handshake succeeds, and there is nothing to preserve.
                Ok(found) if found.not_after_ms > pass.now_ms => {
                    let next = trust.authority.certify(pass, None, &own)?;
                    let late = first_refusing(plan, &next, &trust.nodes)?;
                    trust.waiting = late.map(|pod| format!("pod {pod} has not loaded the new CA"));
                    trust.is_accepted = trust.waiting.is_none();
                }
                _ => {}
            }
        }
        if trust.waiting.is_some() {
            pass.wake_at(pass.now_ms + 2_000);
        }
        let mut object = plan.cluster.object(&name);
        trust.certify(plan, &mut object, &own)?;
        pass.apply(SECRET, object)?;
        Ok(trust)
    }

    /// Gives a Secret its key, its certificate and what it trusts, keeping those that are current.
    pub(super) fn certify(&self, plan: &Plan<'_>, object: &mut Value, subject: &Subject) -> Step {
        let secret = plan.pass.get(SECRET, json::text(&object["metadata"]["name"]));
        let old_issuer = secret.and_then(|secret| secret.annotation(ISSUER));
        let issuer = json::hash(&self.authority.identity.certificate.as_str().into());
        let (identity, issuer) = match secret.and_then(identity_in) {
            Some(current) if !self.is_accepted => (current, old_issuer),
            current => {
                let current = current.filter(|_| old_issuer == Some(&issuer));
                (self.authority.certify(plan.pass, current, subject)?, Some(issuer.as_str()))
            }
        };
        object["metadata"]["annotations"][ISSUER] = issuer.into();
        let cross_signed = if self.is_accepted { self.cross_signed.as_str() } else { "" };
        let keystore = authority::pem(&identity.key) + &identity.certificate + cross_signed;
        object["data"] = json::secret_data([
            ("ca.crt", self.nodes.as_bytes()),
            ("tls.crt", identity.certificate.as_bytes()),
            ("tls.key", identity.key.as_bytes()),
            ("keystore.pem", keystore.as_bytes()),
        ]);
        Ok(())
    }
}

/// Returns a ready pod with which a handshake fails.
fn first_refusing(plan: &Plan<'_>, identity: &Identity, trusted: &str) -> Step<Option<String>> {
    let (mut refusing, mut steps) = (None, Vec::new());
    for node in plan.nodes().into_iter().filter(|node| node.is_ready()) {
        let roles = node.running();
        let ports = [(roles.controller, CONTROLLER_PORT), (roles.broker, REPLICATION_PORT)];
        for (_, port) in ports.into_iter().filter(|(has_role, _)| *has_role) {
            let address = names::address(&plan.cluster.pod_host(&node.name), port);
            let call =
                Handshake { address, identity: identity.clone(), trusted: trusted.to_owned() };
            steps.push(plan.pass.try_call(&call).map(|result| {
                if result.is_err() {
                    refusing.get_or_insert_with(|| node.name.clone());
                }
            }));
        }
    }
    all(steps).map(|()| refusing)
}
