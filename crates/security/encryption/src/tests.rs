//! Encrypted files, the key file and the keyring. `interop/storage/test_encryption.py` tests against Vault.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use env::{DiskFault, Env, File, OpenOptions, Random, Sim, SimDisk};

use super::*;

fn raw(disk: &SimDisk) -> File {
    disk.files().open("/file", OpenOptions::create()).unwrap()
}

fn reopened(disk: &SimDisk, key: u8) -> File {
    FileCipher::new(Secret::new(&[key; 32]), &Random::os()).over(raw(disk))
}

fn content(file: &File) -> std::io::Result<Vec<u8>> {
    let mut bytes = vec![1; file.len()? as usize];
    file.read_exact_at(&mut bytes, 0).map(|()| bytes)
}

#[test]
fn the_key_stream_is_the_documented_one() {
    // From Python's `hmac` and `openssl enc -aes-256-ctr` with an IV of zeros.
    let mut bytes = [0; 36];
    Secret::new(&[1; 32]).stream(&[2; 32]).apply(0, &mut bytes);
    assert_eq!(BASE64_STANDARD.encode(bytes), "C0sUrUshQFKZZpTIZa0egoN5bVeV2E7Y5ANU5J1xspm0YLc5");
}

#[test]
fn any_range_reads_what_was_appended() {
    for seed in 0..50 {
        let (disk, random, mut all) = (SimDisk::new(), Random::seeded(seed), Vec::new());
        let file = reopened(&disk, 1);
        for _ in 0..10 {
            let mut piece = vec![0; random.below(70) as usize];
            random.fill(&mut piece);
            file.write_all_at(&piece, all.len() as u64).unwrap();
            all.extend(piece);
        }
        let file = reopened(&disk, 1);
        assert_eq!(content(&file).unwrap(), all);
        let from = random.below(all.len() as u64) as usize;
        let mut part = vec![0; random.below((all.len() - from) as u64) as usize];
        file.range(0, 0).source.read_range(from as u64, &mut part).unwrap();
        assert_eq!(part, all[from..from + part.len()]);
        assert_ne!(content(&raw(&disk)).unwrap()[HEADER_BYTES as usize..], all);
    }
}

#[test]
fn no_position_of_a_key_stream_is_written_twice() {
    let disk = SimDisk::new();
    let file = reopened(&disk, 1);
    file.write_all_at(&[7; 100], 0).unwrap();
    let first = content(&raw(&disk)).unwrap();
    assert!(file.write_all_at(&[8], 99).is_err(), "in place");
    assert!(reopened(&disk, 1).write_all_at(&[8], 100).is_err(), "by another process");
    disk.inject(DiskFault::io(env::DiskOperation::Write));
    assert!(file.write_all_at(&[8; 10], 100).is_err());
    disk.clear_faults();
    assert!(file.write_all_at(&[9; 10], 100).is_err(), "after a failed write");
    file.set_len(50).unwrap();
    assert!(file.write_all_at(&[8], 50).is_err(), "after a truncation");
    file.set_len(0).unwrap();
    file.write_all_at(&[7; 100], 0).unwrap();
    assert_ne!(content(&raw(&disk)).unwrap()[128..], first[128..], "a new salt");
}

#[test]
fn a_header_survives_any_damaged_byte_and_names_its_key() {
    let disk = SimDisk::new();
    reopened(&disk, 1).write_all_at(b"content", 0).unwrap();
    for byte in 0..HEADER_BYTES {
        disk.corrupt("/file", byte).unwrap();
        assert_eq!(content(&reopened(&disk, 1)).unwrap(), b"content");
        assert!(is_encrypted(&raw(&disk)).unwrap());
        disk.corrupt("/file", byte).unwrap();
    }
    let error = |key| content(&reopened(&disk, key)).unwrap_err().downcast::<Undecryptable>();
    assert!(matches!(error(2), Ok(Undecryptable::OtherKey)));
    for seed in 0..200 {
        let mut header = [0; HEADER_BYTES as usize];
        Random::seeded(seed).fill(&mut header);
        raw(&disk).write_all_at(&header, 0).unwrap();
        assert!(matches!(error(1), Ok(Undecryptable::NoHeader)));
    }
    raw(&disk).write_all_at(&[0; HEADER_BYTES as usize], 0).unwrap();
    assert_eq!(content(&reopened(&disk, 1)).unwrap(), [0; 7], "lost in a power loss");
}

fn write_keys(env: &Env, keys: &[(&str, u8)]) {
    let line =
        |(label, key): &(&str, u8)| format!("{label}={}\n", BASE64_STANDARD.encode([*key; 32]));
    let text: String = keys.iter().map(line).collect();
    env.files().write_atomically("/keys", format!("# comment\n\n{text}").as_bytes()).unwrap();
}

#[test]
fn a_keyring_follows_rotation_and_destruction_but_not_an_outage() {
    let sim = Sim::new(1);
    let env = sim.node("a").start();
    let keyring = Keyring::new(&env, Some(KeyStore::of_file(&env, "/keys")));
    let wanted = Wanted::AnyOf("a".to_owned());
    sim.block_on(async {
        assert!(matches!(keyring.fetch(&wanted).await, Err(KeyError::Unreachable(_))));
        write_keys(&env, &[("b:1", 9)]);
        assert!(matches!(keyring.fetch(&wanted).await, Err(KeyError::Gone { .. })));
        write_keys(&env, &[("a:1", 1)]);
        let key = keyring.fetch(&wanted).await.unwrap();
        for outage in [&b"a:1=short"[..], b"\xff", b"a=1"] {
            env.files().write_atomically("/keys", outage).unwrap();
            keyring.check().await;
            assert!(!key.is_destroyed() && !key.is_rotated());
        }
        write_keys(&env, &[("a:10", 2), ("a:1", 1)]);
        keyring.check().await;
        let newest = key.newest().clone();
        assert_eq!(newest.wrapped().version(), Some(10));
        assert_eq!(keyring.get(&wanted).unwrap().wrapped(), newest.wrapped());
        write_keys(&env, &[("a:10", 2)]);
        let again = KeyStore::of_file(&env, "/keys").unwrap_key(newest.wrapped()).await.unwrap();
        assert_eq!(again.secret().id(), key.secret().id());
        keyring.check().await;
        assert!(key.is_destroyed() && !newest.is_destroyed());
        write_keys(&env, &[("a:10", 3)]);
        keyring.check().await;
        assert!(newest.is_destroyed(), "another key under the same name");
        assert!(keyring.get(&wanted).is_err());
    });
}

#[test]
fn a_key_file_from_windows_has_the_same_keys() {
    let sim = Sim::new(3);
    let env = sim.node("a").start();
    let store = KeyStore::of_file(&env, "/keys");
    sim.block_on(async {
        write_keys(&env, &[("a:1", 1)]);
        let key = store.generate("a").await.unwrap();
        let text = format!("\u{feff}a:1 = {}\r\n", BASE64_STANDARD.encode([1; 32]));
        env.files().write_atomically("/keys", text.as_bytes()).unwrap();
        assert_eq!(store.unwrap_key(key.wrapped()).await.unwrap().secret().id(), key.secret().id());
    });
}

#[test]
fn damaged_key_files_and_wrapped_keys_give_errors_without_key_material() {
    let sim = Sim::new(2);
    let (env, random) = (sim.node("a").start(), Random::seeded(2));
    let (store, secret) = (KeyStore::of_file(&env, "/keys"), BASE64_STANDARD.encode([1; 32]));
    let damage = |bytes: &mut Vec<u8>| {
        let at = random.below(bytes.len() as u64) as usize;
        match random.below(3) {
            0 => bytes.truncate(at),
            1 => bytes[at] ^= 1 << random.below(8),
            _ => bytes.insert(at, b":=\n/"[random.below(4) as usize]),
        }
    };
    sim.block_on(async {
        write_keys(&env, &[("a:1", 1)]);
        let (key, good) = (store.generate("a").await.unwrap(), env.files().read("/keys").unwrap());
        for round in 0..1_000 {
            let (mut file, mut text) = (good.clone(), key.wrapped().text.clone().into_bytes());
            damage(if round % 2 == 0 { &mut file } else { &mut text });
            env.files().write_atomically("/keys", &file).unwrap();
            let text = String::from_utf8_lossy(&text).into_owned();
            match store.unwrap_key(&WrappedKey { name: "a".to_owned(), text }).await {
                Ok(found) => assert_eq!(found.secret().id(), key.secret().id()),
                Err(error) => assert!(!error.to_string().contains(&secret[..8]), "{error}"),
            }
        }
        assert!(matches!(store.generate("../sys").await, Err(KeyError::Refused { .. })));
    });
}
