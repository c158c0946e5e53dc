//! The two certificate authorities of a cluster: generated and renewed here, or the user's.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::plan::Plan;
use super::spec::CaSpec;
use crate::cluster::{Ca, ORGANIZATION};
use crate::kinds::SECRET;
use crate::pki::{Authority, DAY_MS, Identity, Inspect, Inspection, NewAuthority, Pkcs12, Subject};
use crate::{Object, Pass, Step, Stop, json, timestamp};

const CROSS: &str = "cross-signed.crt";
const FORCE_RENEW: &str = "strimzi.io/force-renew";
const FORCE_REPLACE: &str = "strimzi.io/force-replace";
const KEY_GENERATION: &str = "strimzi.io/ca-key-generation";
const CERT_GENERATION: &str = "strimzi.io/ca-cert-generation";

/// An authority, and the certificates that are trusted for it: its own, and those of earlier keys
/// until they expire.
pub(super) struct Trusted {
    pub(super) authority: Authority,
    pub(super) certificates: String,
    /// The authority as signed by its previous key, or nothing. With this in a node's chain, clients
    /// that have only the previous certificate keep working until that expires.
    pub(super) cross_signed: String,
}

struct Secrets<'a> {
    plan: &'a Plan<'a>,
    ca: Ca,
    spec: &'a CaSpec,
    key_name: String,
    cert_name: String,
}

pub(super) fn reconcile(plan: &Plan<'_>, ca: Ca) -> Step<Trusted> {
    let spec = if ca == Ca::Cluster { &plan.spec.cluster_ca } else { &plan.spec.clients_ca };
    let key_name = ca.secret(&plan.cluster.name);
    let secrets = Secrets { plan, ca, spec, cert_name: format!("{key_name}-cert"), key_name };
    let identity = if spec.is_generated { secrets.generated()? } else { secrets.provided()? };
    let published = plan.pass.fetch(SECRET, plan.pass.namespace(), &secrets.cert_name)?;
    let certificates = published.map(certificates).unwrap_or_default().into_values();
    let earlier: String = certificates.filter(|pem| *pem != identity.certificate).collect();
    let secret = plan.pass.get(SECRET, &secrets.key_name).filter(|_| !earlier.is_empty());
    Ok(Trusted {
        cross_signed: secret.and_then(|secret| secret.secret_text(CROSS)).unwrap_or_default(),
        certificates: format!("{}{earlier}", identity.certificate),
        authority: Authority {
            identity,
            validity_days: spec.validity_days,
            renewal_days: spec.renewal_days,
        },
    })
}

/// Returns a PEM text that another can be appended to.
pub(super) fn pem(text: &str) -> String {
    format!("{}\n", text.trim())
}

/// Returns the entries of a Secret that are certificates.
fn certificates(secret: &Object) -> BTreeMap<String, String> {
    let names = secret.json["data"].as_object().into_iter().flat_map(|data| data.keys());
    let names = names.filter(|name| name.ends_with(".crt"));
    names.filter_map(|name| Some((name.clone(), pem(&secret.secret_text(name)?)))).collect()
}

fn generation(secret: Option<&Object>, annotation: &str) -> Option<u32> {
    secret?.annotation(annotation)?.parse().ok()
}

fn inspect(pass: &Pass<'_>, certificate: &str, authority: &str) -> Step<Inspection> {
    pass.call(&Inspect { certificate: certificate.to_owned(), authority: authority.to_owned() })
}

impl Secrets<'_> {
    fn apply(&self, secret: Value) -> Step {
        let pass = self.plan.pass;
        if self.spec.has_owner {
            pass.apply(SECRET, secret)
        } else {
            pass.apply_retained(SECRET, secret)
        }
    }

    /// Reads the user's authority: in Strimzi's two Secrets, or in one of cert-manager.
    fn provided(&self) -> Step<Identity> {
        let pass = self.plan.pass;
        let secret = pass.fetch(SECRET, pass.namespace(), &self.key_name)?;
        let entry = |name| secret.and_then(|secret| secret.secret_text(name));
        let identity = if let (Some(key), Some(chain)) = (entry("tls.key"), entry("tls.crt")) {
            let root = entry("ca.crt").filter(|root| !chain.contains(root.trim()));
            let certificate = pem(&chain) + &root.as_deref().map(pem).unwrap_or_default();
            let identity = Identity { certificate, key };
            self.publish(&identity)?;
            identity
        } else {
            let key = pass.secret_text(&self.key_name, "ca.key")?;
            Identity { certificate: pem(&pass.secret_text(&self.cert_name, "ca.crt")?), key }
        };
        let expiry_ms = inspect(pass, &identity.certificate, &identity.certificate)?.not_after_ms;
        let warning_ms = expiry_ms - self.spec.renewal_days * DAY_MS;
        if pass.now_ms < warning_ms {
            pass.wake_at(warning_ms);
        } else {
            let message = format!(
                "the CA in Secret {} is valid until {}",
                self.key_name,
                timestamp(expiry_ms)
            );
            pass.warn("CertificateExpiring", message);
        }
        Ok(identity)
    }

    /// The Secret with the key also has the certificate, so that both change in one write.
    fn generated(&self) -> Step<Identity> {
        let pass = self.plan.pass;
        let (secret, published) =
            (pass.get(SECRET, &self.key_name), pass.get(SECRET, &self.cert_name));
        let current = secret.and_then(|secret| {
            let certificate =
                secret.secret_text("ca.crt").or_else(|| published?.secret_text("ca.crt"));
            Some(Identity { certificate: pem(&certificate?), key: secret.secret_text("ca.key")? })
        });
        let key_generation = generation(secret, KEY_GENERATION).unwrap_or(0);
        let identity = match current {
            Some(current) => current,
            None => pass.call(&self.request(key_generation))?,
        };
        let mut object = self.plan.cluster.object(&self.key_name);
        object["metadata"]["annotations"][KEY_GENERATION] = key_generation.to_string().into();
        object["data"] = key_data(&identity);
        self.apply(object)?;
        if let Some(secret) = secret {
            if let Some(published) = published.filter(|it| it.is_annotated(FORCE_RENEW)) {
                pass.patch(secret, json!({"metadata": {"annotations": {FORCE_RENEW: "true"}}}))?;
                pass.remove_annotation(published, FORCE_RENEW)?;
            }
            self.renew(secret, &identity, key_generation)?;
        }
        self.publish(&identity)?;
        Ok(identity)
    }

    fn request(&self, key_generation: u32) -> NewAuthority {
        let name = if self.ca == Ca::Cluster { "cluster-ca" } else { "clients-ca" };
        let subject = Subject {
            common_name: format!("{name} v{key_generation}"),
            organization: Some(ORGANIZATION.to_owned()),
            ..Subject::default()
        };
        NewAuthority { subject, key: None, signer: None, days: self.spec.validity_days }
    }

    fn renew(&self, secret: &Object, current: &Identity, mut key_generation: u32) -> Step {
        let pass = self.plan.pass;
        let found = inspect(pass, &current.certificate, &current.certificate)?;
        let renewal_ms = found.not_after_ms - self.spec.renewal_days * DAY_MS;
        let is_due = pass.now_ms >= renewal_ms;
        let data = if secret.is_annotated(FORCE_REPLACE) || is_due && self.spec.replaces_key {
            pass.event("CaKeyReplaced", format!("replacing the key in Secret {}", self.key_name));
            key_generation += 1;
            let next = pass.call(&self.request(key_generation))?;
            let (key, signer) = (Some(next.key.clone()), Some(current.clone()));
            let cross = pass.call(&NewAuthority { key, signer, ..self.request(key_generation) })?;
            let mut data = key_data(&next);
            json::merge(&mut data, &json::secret_data([(CROSS, cross.certificate.as_bytes())]));
            data
        } else if secret.is_annotated(FORCE_RENEW) || is_due {
            pass.event(
                "CaRenewed",
                format!("renewing the certificate in Secret {}", self.cert_name),
            );
            let (key, days) = (Some(current.key.clone()), self.spec.validity_days);
            key_data(&pass.call(&NewAuthority {
                subject: found.subject,
                key,
                signer: None,
                days,
            })?)
        } else {
            pass.wake_at(renewal_ms);
            return Ok(());
        };
        // The request disappears in the same write, so it is carried out exactly once.
        let annotations = json!({FORCE_RENEW: null, FORCE_REPLACE: null, KEY_GENERATION: key_generation.to_string()});
        pass.patch(secret, json!({"metadata": {"annotations": annotations}, "data": data}))
    }

    /// Writes the Secret that clients mount.
    fn publish(&self, identity: &Identity) -> Step {
        let pass = self.plan.pass;
        let old = pass.get(SECRET, &self.cert_name);
        let before = old.map(certificates).unwrap_or_default();
        let mut entries = BTreeMap::from([("ca.crt".to_owned(), identity.certificate.clone())]);
        for (name, certificate) in before.iter().filter(|(_, pem)| **pem != identity.certificate) {
            let call = Inspect {
                certificate: certificate.clone(),
                authority: identity.certificate.clone(),
            };
            let Ok(found) = pass.try_call(&call)? else { continue };
            if found.not_after_ms > pass.now_ms && !found.is_signed_by_authority {
                pass.wake_at(found.not_after_ms);
                let replaced = format!("ca-{}.crt", timestamp(pass.now_ms).replace(':', "-"));
                entries.insert(
                    if name == "ca.crt" { replaced } else { name.clone() },
                    certificate.clone(),
                );
            }
        }
        let password = match old.and_then(|old| old.secret_text("ca.password")) {
            Some(password) => password,
            None => pass.random(&self.cert_name, 24)?,
        };
        let kept =
            old.filter(|_| entries == before).and_then(|old| old.json["data"]["ca.p12"].as_str());
        let store = match kept {
            Some(store) => store.to_owned(),
            None => pass.call(&Pkcs12 {
                alias: "ca.crt".to_owned(),
                certificates: entries.values().rev().cloned().collect(),
                key: None,
                password: password.clone(),
            })?,
        };
        let is_renewed = u32::from(before.get("ca.crt") != entries.get("ca.crt"));
        let count = generation(old, CERT_GENERATION).map_or(0, |count| count + is_renewed);
        entries.insert("ca.password".to_owned(), password);
        let mut object = self.plan.cluster.object(&self.cert_name);
        object["metadata"]["annotations"][CERT_GENERATION] = count.to_string().into();
        if self.ca == Ca::Cluster {
            self.plan.spec.templates.cluster_ca_cert.add_to(&mut object);
        }
        object["data"] =
            json::secret_data(entries.iter().map(|(name, text)| (&**name, text.as_bytes())));
        object["data"]["ca.p12"] = store.into();
        self.apply(object).map_err(|stop| match stop {
            Stop::Failed(failure)
                if failure.reason == "ResourceConflict" && self.spec.is_generated =>
            {
                let field = self.ca.field();
                let hint =
                    format!("for your own CA set spec.{field}.generateCertificateAuthority: false");
                Stop::failed(&failure.reason, format!("{}; {hint}", failure.message))
            }
            stop => stop,
        })
    }
}

fn key_data(identity: &Identity) -> Value {
    json::secret_data([
        ("ca.key", identity.key.as_bytes()),
        ("ca.crt", identity.certificate.as_bytes()),
    ])
}
