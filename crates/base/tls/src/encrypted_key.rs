//! Decrypts private keys in PKCS#8: PBES2, and the legacy schemes that Java reads.

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, KeyInit, KeyIvInit};
use des::{Des, TdesEde3};
use md5::{Digest, Md5};
use pkcs5::EncryptionScheme;
use pkcs12::kdf::{Pkcs12KeyType, derive_key_utf8};
use rc2::Rc2;
use rustls::pki_types::PrivateKeyDer;
use sha1::Sha1;

use crate::der::{INTEGER, OBJECT_ID, OCTETS, SEQUENCE, Values, object_id};
use crate::stores::StoreError;

const PBES2: &str = "1.2.840.113549.1.5.13";
const MD5_DES: &str = "1.2.840.113549.1.5.3";
const SHA1_3DES: &str = "1.2.840.113549.1.12.1.3";
const SHA1_RC2_128: &str = "1.2.840.113549.1.12.1.5";
const SHA1_RC2_40: &str = "1.2.840.113549.1.12.1.6";
/// Java's own scheme, for keys in JCEKS.
const MD5_3DES: &str = "1.3.6.1.4.1.42.2.19.1";
/// The same limit as Java's.
const ITERATIONS_MAX: i32 = 5_000_000;
const BLOCK: usize = 8;

/// Decrypts an `EncryptedPrivateKeyInfo`.
pub(crate) fn decrypt(info: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, StoreError> {
    let mut info = Values(Values(info).expect(SEQUENCE).ok_or(StoreError::InvalidPem)?);
    let (scheme, data) = info.next().zip(info.expect(OCTETS)).ok_or(StoreError::InvalidPem)?;
    let mut fields = Values(scheme.content);
    let id = object_id(fields.expect(OBJECT_ID).ok_or(StoreError::InvalidPem)?);
    let unsupported = || StoreError::KeyEncryption(format!("the scheme {id}"));
    let key = if id == PBES2 {
        let scheme = EncryptionScheme::try_from(scheme.whole).map_err(|_| unsupported())?;
        scheme.decrypt(password, data).ok()
    } else {
        let legacy = Legacy::new(fields, password).ok_or_else(unsupported)?;
        match id.as_str() {
            SHA1_3DES => legacy.pkcs12::<TdesEde3>(24, data),
            SHA1_RC2_128 => legacy.pkcs12::<Rc2>(16, data),
            SHA1_RC2_40 => legacy.pkcs12::<Rc2>(5, data),
            MD5_DES => legacy.md5_des(data),
            MD5_3DES => legacy.md5_3des(data),
            _ => return Err(unsupported()),
        }
    };
    key.and_then(|key| PrivateKeyDer::try_from(key).ok()).ok_or(StoreError::KeyPassword)
}

/// The parameters that all legacy schemes have.
struct Legacy<'a> {
    password: &'a str,
    salt: &'a [u8],
    iterations: i32,
}

impl<'a> Legacy<'a> {
    fn new(mut fields: Values<'a>, password: &'a str) -> Option<Self> {
        let mut parameters = Values(fields.expect(SEQUENCE)?);
        let salt = parameters.expect(OCTETS)?;
        let mut digits = parameters.expect(INTEGER)?.iter();
        let iterations =
            digits.try_fold(0_i32, |sum, byte| Some(sum.checked_mul(256)? + i32::from(*byte)))?;
        (1..=ITERATIONS_MAX).contains(&iterations).then_some(Self { password, salt, iterations })
    }

    /// RFC 7292, appendix B.
    fn pkcs12<C: KeyInit + BlockCipherDecrypt>(&self, size: usize, data: &[u8]) -> Option<Vec<u8>> {
        let derive = |purpose, size| {
            derive_key_utf8::<Sha1>(self.password, self.salt, purpose, self.iterations, size).ok()
        };
        let key = derive(Pkcs12KeyType::EncryptionKey, size)?;
        decrypt_cbc::<C>(&key, &derive(Pkcs12KeyType::Iv, BLOCK)?, data)
    }

    /// RFC 8018, section 6.1.
    fn md5_des(&self, data: &[u8]) -> Option<Vec<u8>> {
        let first = [self.password.as_bytes(), self.salt].concat();
        let derived = (0..self.iterations).fold(first, |hash, _| Md5::digest(hash).to_vec());
        let (key, iv) = derived.split_at_checked(BLOCK)?;
        decrypt_cbc::<Des>(key, iv, data)
    }

    /// Each half of the salt gives half of the key and the initialization vector.
    fn md5_3des(&self, data: &[u8]) -> Option<Vec<u8>> {
        let round =
            |hash: Vec<u8>, _| Md5::digest([&hash[..], self.password.as_bytes()].concat()).to_vec();
        let halves = self.salt.chunks(BLOCK / 2).take(2);
        let derived: Vec<u8> =
            halves.flat_map(|half| (0..self.iterations).fold(half.to_vec(), round)).collect();
        let (key, iv) = derived.split_at_checked(3 * BLOCK)?;
        decrypt_cbc::<TdesEde3>(key, iv, data)
    }
}

fn decrypt_cbc<C>(key: &[u8], iv: &[u8], data: &[u8]) -> Option<Vec<u8>>
where
    C: KeyInit + BlockCipherDecrypt,
{
    cbc::Decryptor::<C>::new_from_slices(key, iv).ok()?.decrypt_padded_vec::<Pkcs7>(data).ok()
}
