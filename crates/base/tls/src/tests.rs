//! Handshakes with keystores and truststores that OpenSSL and keytool have made.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use env::{Env, Files};
use rustls::pki_types::ServerName;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};

use crate::{Settings, acceptor, client_config, in_process, inspect, name};

const STORES: &str = include_str!("../tests/fixtures/stores.txt");
const CASES: &str = include_str!("../tests/fixtures/cases.txt");
const VERSIONS: [&str; 2] = ["TLSv1.2", "TLSv1.3"];
const DAY_MS: i64 = 86_400_000;
/// 2020-01-01, when the fixtures become valid.
const ISSUED_MS: i64 = 1_577_836_800_000;

fn files() -> Files {
    files_in(&Env::sim(1))
}

/// Writes the fixtures.
pub(crate) fn files_in(env: &Env) -> Files {
    let files = env.files().clone();
    for store in format!("\n{STORES}").split("\n== ").skip(1) {
        let (name, text) = store.split_once('\n').expect("a name");
        let content = BASE64.decode(text.replace('\n', "")).unwrap_or_else(|_| text.into());
        files.write_atomically(format!("/{name}"), &content).expect("a file");
    }
    files
}

/// A truststore in JKS gets no password, since Java needs none. `more` takes precedence.
pub(crate) fn settings(keystore: &str, truststore: &str, more: &[(&str, &str)]) -> Settings {
    Settings::new(|name| match (name, more.iter().find(|(known, _)| *known == name)) {
        (_, Some((_, value))) => Some((*value).to_owned()),
        ("ssl.keystore.location", _) if !keystore.is_empty() => Some(format!("/{keystore}")),
        ("ssl.truststore.location", _) if !truststore.is_empty() => Some(format!("/{truststore}")),
        ("ssl.keystore.password", _) => Some("secret".to_owned()),
        ("ssl.truststore.password", _) if truststore.ends_with("p12") => Some("secret".to_owned()),
        _ => None,
    })
}

/// Returns the client's principal, or `ok` if it has no certificate.
fn connect(
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    host: &str,
) -> Result<String, String> {
    let host = ServerName::try_from(host.to_owned()).expect("a host");
    let mut server = Connection::from(ServerConnection::new(server).expect("a server"));
    let mut client = Connection::from(ClientConnection::new(client, host).expect("a client"));
    while client.is_handshaking() || server.is_handshaking() {
        send(&mut client, &mut server)?;
        send(&mut server, &mut client)?;
    }
    let own = server.peer_certificates().and_then(|chain| name::subject(chain.first()?));
    Ok(own.unwrap_or_else(|| "ok".to_owned()))
}

fn send(from: &mut Connection, to: &mut Connection) -> Result<(), String> {
    in_process::transfer(from, to).map_err(|error| error.to_string())
}

fn handshake(
    files: &Files,
    server: &Settings,
    client: &Settings,
    host: &str,
) -> Result<String, String> {
    let (server, _) = acceptor::read(files, server).map_err(|error| error.to_string())?;
    connect(server, client_config(files, client).map_err(|error| error.to_string())?, host)
}

/// An error has to name the command that solves it.
fn is_expected(result: &Result<String, String>, expected: &str) -> bool {
    match (result, expected.strip_prefix('!')) {
        (Ok(found), None) => found == expected,
        (Err(error), Some(part)) => {
            error.contains(part) && (error.contains("`openssl ") || error.contains("`keytool "))
        }
        _ => false,
    }
}

#[test]
fn servers_and_clients_are_accepted_and_rejected_as_recorded() {
    let files = files();
    let mut wrong = Vec::new();
    for row in CASES.lines().filter(|line| !line.starts_with('#')) {
        let columns: Vec<&str> = row.split(" | ").collect();
        let [keystore, truststore, host] = columns[0].split(' ').collect::<Vec<_>>()[..] else {
            panic!("{row}");
        };
        for version in VERSIONS {
            let version = ("ssl.enabled.protocols", version);
            let own = settings(keystore, "ca.crt", &[version]);
            let as_server = handshake(&files, &own, &settings("", truststore, &[version]), host);
            let server = settings("plain.pem", truststore, &[("ssl.client.auth", "required")]);
            let as_client = handshake(&files, &server, &own, "localhost");
            for (result, expected) in [(as_server, columns[1]), (as_client, columns[2])] {
                if !is_expected(&result, expected) {
                    wrong.push(format!("{row}\n  {version:?}: {result:?}"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_certificate_is_of_no_use_without_its_key() {
    let files = files();
    let identity = |keystore| {
        settings(keystore, "", &[]).identity(&files).expect("a keystore").expect("a key")
    };
    let stolen = CertifiedKey::new(identity("v1.pem").cert, identity("self.jks").key);
    let stolen = Arc::new(SingleCertAndKey::from(stolen));
    for (version, truststore) in VERSIONS.iter().flat_map(|it| [(*it, "ca.crt"), (*it, "v1.crt")]) {
        let more = [("ssl.enabled.protocols", version), ("ssl.client.auth", "required")];
        let honest = settings("v1.pem", truststore, &more);
        let (server, _) = acceptor::read(&files, &honest).expect("a server");
        let client = client_config(&files, &honest).expect("a client");
        let (mut false_server, mut false_client) = ((*server).clone(), (*client).clone());
        false_server.cert_resolver = stolen.clone();
        false_client.client_auth_cert_resolver = stolen.clone();
        assert!(handshake(&files, &honest, &honest, "localhost").is_ok());
        for (server, client) in [(false_server.into(), client), (server, false_client.into())] {
            let error = connect(server, client, "localhost").expect_err("another key");
            assert!(error.contains("BadSignature"), "{error}");
        }
    }
}

#[test]
fn no_changed_byte_of_a_legacy_chain_is_accepted() {
    let files = files();
    let settings = settings("by-mid.pem", "ca.crt", &[]);
    let chain = settings.identity(&files).expect("a keystore").expect("a key").cert;
    let truststore = settings.truststore(&files).expect("a truststore");
    let verifier = crate::verifier::ClientVerifier::new(truststore, crate::provider(), true);
    let verifier = verifier.expect("a verifier");
    let now = rustls::pki_types::UnixTime::now();
    assert!(verifier.verify(&chain[0], &chain[1..], now).is_ok());
    for (index, certificate) in chain.iter().enumerate() {
        for position in 0..certificate.len() {
            let (mut changed, mut bytes) = (chain.clone(), certificate.to_vec());
            bytes[position] ^= 1;
            changed[index] = bytes.into();
            let result = verifier.verify(&changed[0], &changed[1..], now);
            assert!(result.is_err(), "byte {position} of certificate {index}");
        }
    }
}

#[test]
fn without_host_name_verification_the_chain_still_counts() {
    let files = files();
    let client = settings("", "ca.crt", &[("ssl.endpoint.identification.algorithm", "")]);
    let to = |keystore| handshake(&files, &settings(keystore, "", &[]), &client, "elsewhere");
    assert!(to("v1.pem").is_ok() && to("plain.pem").is_ok());
    assert!(to("expired.pem").is_err() && to("self-v1.pem").is_err());
}

#[test]
fn the_ca_certificates_of_the_system_verify_no_legacy_certificate() {
    let files = files();
    files.create_dir_all("/etc/ssl/certs").expect("a directory");
    let ca = files.read("/ca.crt").expect("a file");
    files.write_atomically("/etc/ssl/certs/ca-certificates.crt", &ca).expect("a file");
    let client = settings("", "", &[]);
    let to = |keystore| handshake(&files, &settings(keystore, "", &[]), &client, "localhost");
    assert!(to("plain.pem").is_ok());
    for legacy in ["v1.pem", "sha1-ecdsa.pem", "cn-and-ip.pem"] {
        assert!(is_expected(&to(legacy), "!Set ssl.truststore.location"), "{legacy}");
    }
}

#[test]
fn wrong_passwords_are_named() {
    let files = files();
    let error = |keystore, truststore, setting| {
        let more = [(setting, "wrong"), ("ssl.client.auth", "required")];
        let read = acceptor::read(&files, &settings(keystore, truststore, &more));
        read.expect_err("a wrong password").to_string()
    };
    for keystore in ["pbe-sha1-3des.pem", "pbe-md5-des.pem", "self.jks", "self.jceks"] {
        assert!(error(keystore, "ca.crt", "ssl.key.password").contains("check ssl.key.password"));
    }
    for store in ["self.jks", "self.p12"] {
        assert!(error(store, "ca.crt", "ssl.keystore.password").contains("password is wrong"));
        assert!(error("v1.pem", store, "ssl.truststore.password").contains("password is wrong"));
    }
}

#[test]
fn disabled_protocol_versions_may_be_listed() {
    let versions = |list| settings("", "", &[("ssl.enabled.protocols", list)]).versions();
    assert_eq!(versions("TLSv1.2,TLSv1.1,TLSv1").expect("a version"), [&rustls::version::TLS12]);
    assert!(versions("TLSv1.1,TLSv1").is_err() && versions("TLSv1.2,TLS13").is_err());
}

#[test]
fn an_inspection_finds_what_peers_would_reject() {
    let files = files();
    let found = |keystore, truststore, host, days: f64| {
        let settings = settings(keystore, truststore, &[("ssl.client.auth", "required")]);
        let now_ms = ISSUED_MS + (days * DAY_MS as f64) as i64;
        let problems = inspect(&files, &settings, host, now_ms).expect("a keystore").problems;
        problems.iter().map(|it| format!("{} {}", it.is_fatal, it.text)).collect::<String>()
    };
    let own = Some("localhost");
    assert_eq!(found("v1.pem", "ca.crt", own, 2.0), "");
    assert_eq!(found("server-only.pem", "other.crt", None, 2.0), "");
    for (keystore, truststore, host, days, expected) in [
        ("expired.pem", "ca.crt", own, 2.0, "true CN=localhost: the certificate expired on"),
        ("expired.pem", "ca.crt", own, 0.5, "false CN=localhost: the certificate expires on"),
        ("by-expired-mid.pem", "ca.crt", None, 2.0, "true CN=expired-mid: the certificate expired"),
        ("v1.pem", "ca.crt", own, -1.0, "true CN=localhost: the certificate is not valid before"),
        ("v1.pem", "ca.crt", Some("10.0.0.1"), 2.0, "not valid for name 10.0.0.1"),
        ("v1.pem", "other.crt", own, 2.0, "other nodes cannot connect"),
        ("server-only.pem", "ca.crt", own, 2.0, "does not include clientAuth"),
        ("sha1.pem", "v1-ca.crt", None, 2.0, "signed with SHA-1"),
        ("md5.pem", "v1-ca.crt", None, 2.0, "signed with MD5"),
        ("plain.pem", "dsa-ca.crt", None, 2.0, "CN=dsa-ca is DSA"),
    ] {
        let found = found(keystore, truststore, host, days);
        assert!(found.contains(expected), "{keystore}: {found}");
    }
}
