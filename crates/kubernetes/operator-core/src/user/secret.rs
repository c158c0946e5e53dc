//! The Secret with a user's credentials, which has the keys of Strimzi's.

use serde_json::{Value, json};

use crate::clients::{SCRAM_MODULE, jaas};
use crate::cluster::{Ca, Cluster};
use crate::json::secret_data;
use crate::kinds::SECRET;
use crate::pki::{Identity, Pkcs12, Subject};
use crate::pod::Metadata;
use crate::{Object, Pass, Step, Stop, labels};

const FORCE_RENEW: &str = "strimzi.io/force-renew";
const PASSWORD_LENGTH: usize = 32;

/// Returns the user's Secret, unless it belongs to something else.
pub(super) fn current<'a>(pass: &Pass<'a>) -> Option<&'a Object> {
    // One without an owner was relabelled to be taken over from Strimzi.
    let is_own = |secret: &&Object| pass.owns(secret) || secret.annotation(labels::OWNER).is_none();
    pass.get(SECRET, pass.name()).filter(is_own)
}

fn apply(pass: &Pass<'_>, cluster: Cluster<'_>, template: &Metadata, data: &Value) -> Step {
    let mut secret = json!({
        "metadata": {
            "name": pass.name(),
            "labels": {labels::CLUSTER: cluster.kafka.name(), labels::KIND: super::KIND.name},
        },
        "type": "Opaque",
        "data": data,
    });
    template.add_to(&mut secret);
    pass.apply(SECRET, secret)
}

/// Stores and returns the password: the given one, the present one, or a new one.
pub(super) fn store_password(
    pass: &Pass<'_>,
    cluster: Cluster<'_>,
    template: &Metadata,
    source: Option<&(String, String)>,
) -> Step<String> {
    let password = match (source, current(pass).and_then(|it| it.secret_text("password"))) {
        (Some((name, key)), _) => pass.secret_text(name, key)?,
        (None, Some(password)) if !password.is_empty() => password,
        (None, _) => pass.random("password", PASSWORD_LENGTH)?,
    };
    if password.is_empty() {
        return Err(Stop::invalid("the password in spec.authentication.password is empty"));
    }
    let jaas = jaas(SCRAM_MODULE, pass.name(), &password);
    let data = [("password", password.as_bytes()), ("sasl.jaas.config", jaas.as_bytes())];
    apply(pass, cluster, template, &secret_data(data)).map(|()| password)
}

/// Stores a certificate of the clients CA. `days` are its validity and its renewal period.
pub(super) fn store_certificate(
    pass: &Pass<'_>,
    cluster: Cluster<'_>,
    template: &Metadata,
    days: Option<(i64, i64)>,
) -> Step {
    let mut authority = cluster.authority(pass, Ca::Clients)?;
    if let Some(days) = days {
        (authority.validity_days, authority.renewal_days) = days;
    }
    let secret = current(pass);
    let entry = |key| secret.and_then(|secret| secret.secret_text(key));
    let stored = entry("user.crt").zip(entry("user.key"));
    let stored = stored.map(|(certificate, key)| Identity { certificate, key });
    let is_forced = secret.is_some_and(|secret| secret.is_annotated(FORCE_RENEW));
    let subject = Subject { common_name: pass.name().to_owned(), ..Subject::default() };
    let identity = authority.certify(pass, stored.clone().filter(|_| !is_forced), &subject)?;
    let keystore = secret.and_then(|secret| secret.json["data"]["user.p12"].as_str());
    let (keystore, password) = match (keystore, entry("user.password")) {
        (Some(keystore), Some(password)) if stored.as_ref() == Some(&identity) => {
            (keystore.to_owned(), password)
        }
        (_, password) => {
            // Applications may have the keystore's password in their settings, so it stays.
            let password = password.map_or_else(|| pass.random("keystore", PASSWORD_LENGTH), Ok)?;
            let keystore = Pkcs12 {
                alias: pass.name().to_owned(),
                certificates: identity.certificate.clone(),
                key: Some(identity.key.clone()),
                password: password.clone(),
            };
            (pass.call(&keystore)?, password)
        }
    };
    let mut data = secret_data([
        ("ca.crt", authority.identity.certificate.as_bytes()),
        ("user.crt", identity.certificate.as_bytes()),
        ("user.key", identity.key.as_bytes()),
        ("user.password", password.as_bytes()),
    ]);
    data["user.p12"] = keystore.into();
    apply(pass, cluster, template, &data)?;
    secret.map_or(Ok(()), |secret| pass.remove_annotation(secret, FORCE_RENEW))
}
