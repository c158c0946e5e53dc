//! TLS on a listener: the name in a client's certificate counts for its permissions, and servers
//! have to prove theirs.

use std::time::Duration;

use client_core::{Admin, ClientConfig, Cluster, ConfigChange, Security};
use env::Env;
use p12_keystore::{Certificate, KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

use crate::socketless::within_node;
use crate::support::*;

/// Who signs the certificates of the test.
struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::new(Vec::new()).expect("parameters");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("a key");
        let pem = params.self_signed(&key).expect("a certificate").pem();
        Self { issuer: Issuer::new(params, key), pem }
    }

    /// A certificate and its key.
    fn sign(&self, name: &str, host: &str) -> (String, String) {
        let mut params = CertificateParams::new(vec![host.to_owned()]).expect("parameters");
        params.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().expect("a key");
        let certificate = params.signed_by(&key, &self.issuer).expect("a certificate");
        (certificate.pem(), key.serialize_pem())
    }
}

/// A PKCS#12 store with one entry.
fn store(entry: KeyStoreEntry, password: &str) -> Vec<u8> {
    let mut store = KeyStore::new();
    store.add_entry("entry", entry);
    store.writer(password).write().expect("a store")
}

fn connect(env: &Env, settings: &[(&str, &str)]) -> Cluster {
    let mut config = ClientConfig::new("broker:9092", "test").expect("an address");
    let get = |name: &str| settings.iter().find(|(known, _)| *known == name).map(|(_, it)| *it);
    config.security = Security::of_client(get).expect("settings");
    Cluster::new(env, config)
}

/// Only a certificate whose validity began before the stored time is revoked.
async fn check_revocation(env: &Env, admin: &Admin, bob: &Cluster) {
    let not_before = CertificateParams::default().not_before.unix_timestamp();
    for (since, is_valid) in [(not_before + 1, false), (not_before, true)] {
        let change = ConfigChange::Set(since.to_string().into());
        let changes = vec![("user.certificates.since.bob".into(), change)];
        admin.alter_configs(4, &"".into(), changes).await.expect("a time");
        env.sleep(Duration::from_secs(2)).await;
        assert_eq!(bob.metadata(None).await.is_ok(), is_valid, "{since}");
    }
}

#[test]
fn the_name_in_a_certificate_counts() {
    let (authority, other) = (Authority::new(), Authority::new());
    let (chain, key) = authority.sign("node", "broker");
    on_a_node(1, async |broker, user| {
        let settings = [
            ("listeners", "CLIENTS://:9092,BROKERS://:9094,CONTROLLER://:9093"),
            ("advertised.listeners", "CLIENTS://broker:9092,BROKERS://broker:9094"),
            (
                "listener.security.protocol.map",
                "CLIENTS:SSL,BROKERS:PLAINTEXT,CONTROLLER:PLAINTEXT",
            ),
            ("inter.broker.listener.name", "BROKERS"),
            ("listener.name.clients.ssl.keystore.key", &key),
            ("listener.name.clients.ssl.keystore.certificate.chain", &chain),
            ("ssl.truststore.certificates", &authority.pem),
            ("ssl.client.auth", "requested"),
            ("ssl.principal.mapping.rules", "RULE:^CN=(.*)$/$1/,DEFAULT"),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("super.users", "User:alice"),
            // A lone voter has nobody to ask for the quorum, and so needs no permissions of its
            // own.
            ("controller.quorum.bootstrap.servers", ""),
            ("controller.quorum.voters", "1@broker:9093"),
        ];
        let env = broker.start();
        let _node = start_with(&env, &settings).await;
        let user = user.start();
        let trusting =
            [("security.protocol", "SSL"), ("ssl.truststore.certificates", &*authority.pem)];
        let (chain, key) = authority.sign("alice", "alice");
        let as_alice = [("ssl.keystore.key", &*key), ("ssl.keystore.certificate.chain", &*chain)];
        let alice = connect(&user, &[&trusting[..], &as_alice].concat());
        create_topic(&alice, "1").await;
        let large = "x".repeat(300_000);
        assert_eq!(produce(&alice, &large).await, 0);
        assert_eq!(read_all(&alice).await, [large]);
        // The user of a certificate can be disabled.
        let (chain, key) = authority.sign("bob", "bob");
        let as_bob = [("ssl.keystore.key", &*key), ("ssl.keystore.certificate.chain", &*chain)];
        let bob = connect(&user, &[&trusting[..], &as_bob].concat());
        let (admin, idle) = (Admin::new(&alice), bob.any().await.expect("a connection"));
        admin.disable_user(&"bob".into(), false).await.expect("a mark");
        user.sleep(Duration::from_secs(2)).await;
        assert!(!idle.is_open() && bob.any().await.is_err());
        admin.enable_user(&"bob".into()).await.expect("no mark");
        user.sleep(Duration::from_secs(2)).await;
        assert!(bob.any().await.is_ok());
        check_revocation(&user, &admin, &bob).await;
        // Who shows no certificate is nobody.
        let nobody = connect(&user, &trusting);
        assert_eq!(nobody.metadata(None).await.expect("an answer").topics, []);
        // A server has to be whom the client wants, by the word of somebody it trusts.
        let of_others = [("security.protocol", "SSL"), ("ssl.truststore.certificates", &other.pem)];
        let refused = connect(&user, &of_others).any().await.expect_err("a stranger").to_string();
        assert!(refused.contains("invalid peer certificate"), "{refused}");
        let (chain, key) = other.sign("alice", "alice");
        let false_alice =
            [("ssl.keystore.key", &*key), ("ssl.keystore.certificate.chain", &*chain)];
        let false_alice = connect(&user, &[&trusting[..], &false_alice].concat());
        assert!(false_alice.any().await.is_err());
        // The same holds for a client without a socket.
        let [alice, nobody, false_alice] =
            [alice, nobody, false_alice].map(|client| within_node(&env, "broker", client.config()));
        assert_eq!(alice.metadata(None).await.expect("an answer").topics.len(), 1);
        assert_eq!(nobody.metadata(None).await.expect("an answer").topics, []);
        assert!(false_alice.any().await.is_err());
    });
}

#[test]
fn a_server_with_another_name_is_refused_unless_names_do_not_count() {
    let authority = Authority::new();
    let (chain, key) = authority.sign("node", "elsewhere");
    on_a_node(1, async |broker, user| {
        let settings = [
            ("listener.security.protocol.map", "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT"),
            ("inter.broker.listener.name", "PLAINTEXT"),
            ("ssl.keystore.key", &key),
            ("ssl.keystore.certificate.chain", &chain),
            ("ssl.truststore.certificates", &authority.pem),
            ("ssl.endpoint.identification.algorithm", ""),
        ];
        let _node = start_with(&broker.start(), &settings).await;
        let user = user.start();
        let settings = [
            ("security.protocol", "SSL"),
            ("ssl.truststore.certificates", &*authority.pem),
            ("ssl.endpoint.identification.algorithm", ""),
        ];
        let refused = connect(&user, &settings[..2]).any().await.expect_err("a false name");
        assert!(refused.to_string().contains("not valid for name"), "{refused}");
        create_topic(&connect(&user, &settings), "1").await;
    });
}

#[test]
fn keys_and_trust_can_be_in_stores() {
    let mut params = CertificateParams::new(vec!["broker".to_owned()]).expect("parameters");
    params.distinguished_name.push(DnType::CommonName, "broker");
    let key = KeyPair::generate().expect("a key");
    let certificate = params.self_signed(&key).expect("a certificate");
    let known = || Certificate::from_der(certificate.der()).expect("a certificate");
    let private = PrivateKey::from_der(&key.serialize_der()).expect("a key");
    let keys = KeyStoreEntry::PrivateKeyChain(PrivateKeyChain::new("1", private, [known()]));
    on_a_node(1, async |broker, user| {
        let env = broker.start();
        let write = |name: &str, entry, password: &str| {
            env.files().write_atomically(name, &store(entry, password)).expect("a file");
        };
        write("/keys.p12", keys, "of keys");
        write("/trusted.p12", KeyStoreEntry::Certificate(known()), "of trust");
        let settings = [
            ("listener.security.protocol.map", "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT"),
            ("inter.broker.listener.name", "PLAINTEXT"),
            ("ssl.keystore.location", "/keys.p12"),
            ("ssl.keystore.password", "of keys"),
            ("ssl.truststore.location", "/trusted.p12"),
            ("ssl.truststore.password", "of trust"),
            ("ssl.enabled.protocols", "TLSv1.3"),
            ("ssl.cipher.suites", "TLS_AES_256_GCM_SHA384"),
        ];
        let _node = start_with(&env, &settings).await;
        let pem = certificate.pem();
        let settings = [
            ("security.protocol", "SSL"),
            ("ssl.truststore.certificates", &*pem),
            ("ssl.enabled.protocols", "TLSv1.2"),
        ];
        let user = user.start();
        create_topic(&connect(&user, &settings[..2]), "1").await;
        let refused = connect(&user, &settings).any().await.expect_err("an old version");
        assert!(refused.to_string().contains("ProtocolVersion"), "{refused}");
    });
}

#[test]
fn certificates_are_renewed_while_connections_go_on() {
    let (authority, other) = (Authority::new(), Authority::new());
    on_a_node(1, async |broker, user| {
        let env = broker.start();
        let write = |authority: &Authority| {
            let (chain, key) = authority.sign("node", "broker");
            env.files().write_atomically("/node.pem", (key + &chain).as_bytes()).expect("a file");
        };
        write(&authority);
        let settings = [
            ("listener.security.protocol.map", "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT"),
            ("inter.broker.listener.name", "PLAINTEXT"),
            ("ssl.keystore.location", "/node.pem"),
            ("ssl.truststore.certificates", &*authority.pem),
        ];
        let _node = start_with(&env, &settings).await;
        let user = user.start();
        let trusting = |authority: &Authority| {
            let pem = authority.pem.clone();
            connect(&user, &[("security.protocol", "SSL"), ("ssl.truststore.certificates", &pem)])
        };
        let first = trusting(&authority).any().await.expect("a connection");
        assert!(trusting(&other).any().await.is_err());
        env.files().write_atomically("/node.pem", b"half a file").expect("a file");
        user.sleep(Duration::from_secs(30)).await;
        trusting(&authority).any().await.expect("the old certificate stays");
        write(&other);
        user.sleep(Duration::from_secs(30)).await;
        trusting(&other).any().await.expect("the new certificate is used");
        assert!(trusting(&authority).any().await.is_err());
        first.call(&wire::messages::MetadataRequest::default()).await.expect("it is still open");
    });
}

/// Made by `openssl genpkey -algorithm ed25519 -aes256 -pass pass:secret`.
const ENCRYPTED: &str = "\
-----BEGIN ENCRYPTED PRIVATE KEY-----\n\
MIGbMFcGCSqGSIb3DQEFDTBKMCkGCSqGSIb3DQEFDDAcBAhrd00NI7GYrgICCAAw\n\
DAYIKoZIhvcNAgkFADAdBglghkgBZQMEASoEEI9vqUheoHXVpVaAZAkjM3YEQOC/\n\
F0n0HfK9VkxhX5nt+u/n/2bFRiUhL6ovs6Fc/YpZRIaG2D4QhZbBNaMHUeKvyGmk\n\
/sHZ/CxCKdPuMynWRko=\n\
-----END ENCRYPTED PRIVATE KEY-----";

#[test]
fn an_encrypted_key_needs_its_password() {
    let env = Env::sim(1);
    let key = KeyPair::generate().expect("a key");
    let params = CertificateParams::new(vec!["broker".to_owned()]).expect("parameters");
    let chain = params.self_signed(&key).expect("a certificate").pem();
    let refusal = |password: &str| {
        let settings = tls::Settings::new(|name| match name {
            "ssl.keystore.key" => Some(ENCRYPTED.to_owned()),
            "ssl.keystore.certificate.chain" => Some(chain.clone()),
            "ssl.key.password" => Some(password.to_owned()),
            _ => None,
        });
        tls::Acceptor::new(&env, settings).expect_err("another key").to_string()
    };
    assert!(refusal("").contains("ssl.key.password is not set"));
    assert!(refusal("wrong").contains("cannot be decrypted"));
    // The key is read, and does not belong to the certificate.
    assert!(refusal("secret").contains("no certificate belongs"), "{}", refusal("secret"));
}
