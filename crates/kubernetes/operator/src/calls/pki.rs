//! Makes keys, certificates and passwords. Keys are ECDSA P-256, or RSA of 2,048 bits on request.

use std::net::IpAddr;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use operator_core::pki::{
    CLOCK_SKEW_MS, DAY_MS, Identity, Inspect, Inspection, Issue, NewAuthority, Pkcs12, Subject,
};
use operator_core::{Failure, Random};
use p12_keystore::{Certificate, KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PKCS_RSA_SHA256, SerialNumber,
    date_time_ymd,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use x509_parser::prelude::{GeneralName, X509Certificate};
use x509_parser::public_key::PublicKey;

use super::Io;

const ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

fn invalid(error: impl std::fmt::Display) -> Failure {
    Failure::new("InvalidCertificate", error)
}

pub(super) async fn random(io: &Io, call: Random) -> Result<String, Failure> {
    let mut text = String::new();
    while text.len() < call.length {
        let mut bytes = [0; 64];
        io.env.random().fill(&mut bytes);
        // Two of 64 values are skipped, which keeps the choice uniform.
        let chosen = bytes.iter().filter_map(|byte| ALPHABET.get(usize::from(byte & 63)));
        text.extend(chosen.map(|byte| char::from(*byte)));
    }
    text.truncate(call.length);
    Ok(text)
}

fn params(io: &Io, subject: Subject, days: i64) -> Result<CertificateParams, Failure> {
    let mut params = CertificateParams::new(subject.hosts).map_err(invalid)?;
    params.distinguished_name = DistinguishedName::new();
    if let Some(organization) = subject.organization {
        params.distinguished_name.push(DnType::OrganizationName, organization);
    }
    params.distinguished_name.push(DnType::CommonName, subject.common_name);
    let mut serial = [0; 16];
    io.env.random().fill(&mut serial);
    serial[0] = serial[0] & 0x3f | 0x40;
    params.serial_number = Some(SerialNumber::from_slice(&serial));
    let time = |ms: i64| date_time_ymd(1970, 1, 1) + Duration::from_millis(ms.unsigned_abs());
    let now_ms = io.env.clock().wall_ms();
    params.not_before = time(now_ms - CLOCK_SKEW_MS);
    params.not_after = time(now_ms + days.clamp(1, 36_500) * DAY_MS);
    Ok(params)
}

fn read_key(pem: &str) -> Result<KeyPair, Failure> {
    KeyPair::from_pem(pem).map_err(|error| invalid(format!("cannot read the private key: {error}")))
}

fn read_chain(pem: &str) -> Result<Vec<CertificateDer<'static>>, Failure> {
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    chain.ok().filter(|chain| !chain.is_empty()).ok_or_else(|| invalid("no certificate in PEM"))
}

fn parse<'a>(der: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, Failure> {
    x509_parser::parse_x509_certificate(der).map(|(_, parsed)| parsed).map_err(invalid)
}

fn issuer(authority: &Identity) -> Result<Issuer<'static, KeyPair>, Failure> {
    let chain = read_chain(&authority.certificate)?;
    Issuer::from_ca_cert_der(&chain[0], read_key(&authority.key)?).map_err(invalid)
}

pub(super) async fn new_authority(io: &Io, call: NewAuthority) -> Result<Identity, Failure> {
    let key = match &call.key {
        Some(pem) => read_key(pem)?,
        None => KeyPair::generate().map_err(invalid)?,
    };
    let mut params = params(io, call.subject, call.days)?;
    // One step more than it needs itself, for cross-signing its successor.
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.use_authority_key_identifier_extension = call.signer.is_some();
    let certificate = match &call.signer {
        Some(signer) => params.signed_by(&key, &issuer(signer)?),
        None => params.self_signed(&key),
    };
    let certificate = certificate.map_err(invalid)?.pem();
    Ok(Identity { certificate, key: call.key.unwrap_or_else(|| key.serialize_pem()) })
}

pub(super) async fn issue(io: &Io, call: Issue) -> Result<Identity, Failure> {
    let chain = read_chain(&call.authority.certificate)?;
    let algorithm =
        if call.subject.has_rsa_key { &PKCS_RSA_SHA256 } else { &PKCS_ECDSA_P256_SHA256 };
    let mut params = params(io, call.subject, call.days)?;
    params.is_ca = IsCa::ExplicitNoCa;
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let key = KeyPair::generate_for(algorithm).map_err(invalid)?;
    let signed = params.signed_by(&key, &issuer(&call.authority)?).map_err(invalid)?;
    if !is_signed_by(&parse(signed.der())?, &parse(&chain[0])?) {
        return Err(invalid("the CA's private key does not belong to its first certificate"));
    }
    // Clients that trust only the root need the intermediate certificates.
    let intermediates = if chain.len() > 1 { call.authority.certificate.as_str() } else { "" };
    Ok(Identity { certificate: signed.pem() + intermediates, key: key.serialize_pem() })
}

fn is_signed_by(certificate: &X509Certificate<'_>, authority: &X509Certificate<'_>) -> bool {
    certificate.issuer().to_string() == authority.subject().to_string()
        && certificate.verify_signature(Some(authority.public_key())).is_ok()
}

pub(super) async fn inspect(_: &Io, call: Inspect) -> Result<Inspection, Failure> {
    let (chain, authority) = (read_chain(&call.certificate)?, read_chain(&call.authority)?);
    let certificate = parse(&chain[0])?;
    let names = certificate.subject_alternative_name().map_err(invalid)?;
    let host = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
            address.ok().map(|address| address.to_string())
        }
        _ => None,
    };
    let name = certificate.subject();
    let common_name = name.iter_common_name().find_map(|part| part.as_str().ok());
    let organization = name.iter_organization().find_map(|part| part.as_str().ok());
    Ok(Inspection {
        subject: Subject {
            common_name: common_name.unwrap_or_default().to_owned(),
            organization: organization.map(str::to_owned),
            hosts: names.iter().flat_map(|it| &it.value.general_names).filter_map(host).collect(),
            has_rsa_key: matches!(certificate.public_key().parsed(), Ok(PublicKey::RSA(_))),
        },
        not_after_ms: certificate.validity().not_after.timestamp().saturating_mul(1_000),
        is_signed_by_authority: is_signed_by(&certificate, &parse(&authority[0])?),
    })
}

pub(super) async fn pkcs12(io: &Io, call: Pkcs12) -> Result<String, Failure> {
    let chain = read_chain(&call.certificates)?;
    let chain: Result<Vec<_>, _> = chain.iter().map(|der| Certificate::from_der(der)).collect();
    let (chain, mut store) = (chain.map_err(invalid)?, KeyStore::new());
    if let Some(key) = &call.key {
        let key = PrivateKey::from_der(read_key(key)?.serialized_der()).map_err(invalid)?;
        let chain = PrivateKeyChain::new(io.env.random().uuid().to_vec(), key, chain);
        store.add_entry(&call.alias, KeyStoreEntry::PrivateKeyChain(chain));
    } else {
        for (index, certificate) in chain.into_iter().enumerate() {
            let suffix = if index == 0 { String::new() } else { format!("-{index}") };
            let alias = format!("{}{suffix}", call.alias);
            store.add_entry(&alias, KeyStoreEntry::Certificate(certificate));
        }
    }
    // The password is random and lies beside the store, so more iterations protect nothing.
    let writer = store.writer(&call.password).encryption_iterations(2_048).mac_iterations(2_048);
    Ok(BASE64.encode(writer.write().map_err(invalid)?))
}
