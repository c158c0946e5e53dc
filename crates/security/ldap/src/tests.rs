//! What is asked of a directory, and what is made of its answers. `interop/security` has slapd.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use config::{Origin, ServerConfig, StaticConfig};
use env::Env;

use crate::*;

/// Ignores filters, and accepts an empty password, so that only the code under test refuses.
#[derive(Default)]
struct Lenient {
    is_down: AtomicBool,
    searches: Mutex<Vec<Search>>,
}

fn entry(dn: &str, attributes: &[(&str, &[&str])]) -> Entry {
    let texts = |values: &[&str]| values.iter().map(|value| (*value).to_owned()).collect();
    let attributes = attributes.iter().map(|(name, values)| ((*name).to_owned(), texts(values)));
    Entry { dn: dn.to_owned(), attributes: attributes.collect() }
}

impl crate::ranges::Session for Lenient {
    fn request<'a>(&'a self, search: &'a Search) -> Pending<'a, Vec<Entry>> {
        self.searches.lock().unwrap().push(search.clone());
        let entries = match search.base.split(',').next().unwrap() {
            _ if self.is_down.load(Ordering::Relaxed) => Err(LdapError("down".to_owned())),
            "ou=many" if !search.filter.contains("(|") => {
                Err(LdapError(LdapError::SIZE_LIMIT.to_owned()))
            }
            "ou=users" | "ou=many" => Ok(vec![
                entry(
                    "cn=Ann Lee,ou=users",
                    &[
                        ("uid", &["Ann"]),
                        ("mail", &["alee@example.com"]),
                        ("memberOf", &["cn=sales,ou=groups", "cn=other,ou=elsewhere"]),
                    ],
                ),
                entry("uid=twin,ou=a,ou=users", &[("uid", &["twin"])]),
                entry("uid=twin,ou=b,ou=users", &[("uid", &["twin"])]),
            ]),
            "ou=large" => {
                Ok(vec![entry("cn=all", &[("cn", &["all"]), ("member;range=0-1", &["a"])])])
            }
            "ou=nested" => Ok(vec![
                entry(
                    "cn=outer,ou=nested",
                    &[("cn", &["outer"]), ("member", &["cn=x,ou=outside"])],
                ),
                entry(
                    "cn=inner,ou=nested",
                    &[("cn", &["inner"]), ("member", &["bob", "cn=outer,ou=nested"])],
                ),
                entry("cn=ops,ou=nested", &[("cn", &["ops"]), ("member", &["carl"])]),
                entry("cn=ops,ou=a,ou=nested", &[("cn", &["ops"]), ("member", &["dora"])]),
                entry(
                    "cn=one,ou=nested",
                    &[("cn", &["one"]), ("member", &["uid=twin,ou=a,ou=users"])],
                ),
            ]),
            "ou=outside" => {
                Ok(vec![entry("cn=x,ou=outside", &[("member", &["cn=inner,ou=nested"])])])
            }
            base @ ("ou=ranged" | "ou=shrinking") => {
                let (range, members): (_, &[&str]) = match search.attributes[0].as_str() {
                    "cn" => ("member;range=0-1", &["a", "b"]),
                    _ if base == "ou=shrinking" => ("member;range=1-*", &["c", "d"]),
                    "member;range=1-*" => ("member;range=1-2", &["b", "c"]),
                    _ => ("member;range=2-*", &["c", "d"]),
                };
                Ok(vec![entry(base, &[("cn", &["all"]), (range, members)])])
            }
            _ => Ok(vec![entry(
                "cn=team-billing,ou=groups",
                &[
                    ("cn", &["team-billing"]),
                    ("member", &["CN=ann lee, OU=users", "uid=bob,ou=partners"]),
                    ("memberUid", &["carl"]),
                ],
            )]),
        };
        Box::pin(async move { entries })
    }
}

impl LdapClient for Lenient {
    fn search<'a>(&'a self, search: &'a Search) -> Pending<'a, Vec<Entry>> {
        Box::pin(crate::ranges::search(self, search))
    }

    fn bind<'a>(&'a self, _: &'a str, password: &'a str) -> Pending<'a, bool> {
        Box::pin(async move { Ok(["secret", ""].contains(&password)) })
    }
}

fn read(settings: &[(&str, &str)]) -> Result<Settings, SettingsError> {
    let mut statics = StaticConfig::without_file("/data");
    statics.set("ldap.java.naming.provider.url", "ldap://directory", Origin::CommandLine);
    for (name, value) in settings {
        statics.set(*name, *value, Origin::CommandLine);
    }
    Settings::read(&ServerConfig::new(statics).unwrap()).map(Option::unwrap)
}

fn with_directory(settings: &[(&str, &str)], test: impl AsyncFnOnce(&Env, &Directory, &Lenient)) {
    let (env, server) = (Env::sim(1), Arc::new(Lenient::default()));
    env.block_on(async {
        let directory = Directory::start(&env, read(settings).unwrap(), server.clone()).await;
        test(&env, &directory, &server).await;
    });
}

#[test]
fn only_the_password_of_exactly_one_entry_is_accepted() {
    with_directory(&[], async |_, directory, server| {
        assert_eq!(directory.authenticate("aNN", "secret").await, Ok(Some("Ann".to_owned())));
        for (name, password) in [
            ("ann", "wrong"),
            ("ann", ""),
            ("", "secret"),
            ("ann ", "secret"),
            ("ann\0", "secret"),
            ("twin", "secret"),
            ("*)(uid=\\*", "secret"),
        ] {
            assert_eq!(directory.authenticate(name, password).await, Ok(None), "{name:?}");
        }
        let as_login_name = server.searches.lock().unwrap().pop().unwrap().filter;
        assert_eq!(as_login_name, r"(&(objectClass=person)(sAMAccountName=\2a))");
        let filter = server.searches.lock().unwrap().pop().unwrap().filter;
        assert_eq!(filter, r"(&(objectClass=person)(uid=\2a\29\28uid=\5c\2a))");
        server.is_down.store(true, Ordering::Relaxed);
        assert!(directory.authenticate("ann", "secret").await.is_err());
    });
}

#[test]
fn the_settings_shape_the_searches() {
    let settings = [
        ("ldap.java.naming.provider.url", "ldap://a/dc=x ldaps://b:1636/dc=x"),
        ("ldap.user.search.base", "ou=users,o=y"),
        ("ldap.user.search.scope", "2"),
        ("ldap.user.search.filter", "!(locked=TRUE)"),
        ("ldap.user.object.class", "user"),
        ("ldap.user.name.attribute", "mail"),
        ("ldap.user.name.attribute.pattern", "(.*)@example[.]com"),
        ("ldap.group.search.scope", "0"),
        ("ldap.group.search.filter", "(cn=team-*)"),
        ("ldap.group.object.class", "group"),
        ("ldap.group.name.attribute", "ou"),
    ];
    with_directory(&settings, async |_, directory, server| {
        assert_eq!(directory.authenticate("lee", "secret").await, Ok(None));
        assert_eq!(directory.authenticate("alee", "secret").await, Ok(Some("alee".to_owned())));
        let searches = server.searches.lock().unwrap();
        let shown =
            |it: &Search| format!("{} {:?} {} {:?}", it.base, it.scope, it.filter, it.attributes);
        assert_eq!(
            [shown(&searches[0]), shown(searches.last().unwrap())],
            [
                r#"ou=groups,dc=x Base (&(objectClass=group)(cn=team-*)) ["ou", "member", "objectSid"]"#,
                r#"ou=users,o=y,dc=x Subtree (&(objectClass=user)(!(locked=TRUE))(mail=*alee*)) ["mail", "userAccountControl", "accountExpires", "pwdAccountLockedTime", "nsAccountLock", "sAMAccountName", "objectSid"]"#
            ]
        );
    });
}

#[test]
fn memberships_come_from_groups_or_users() {
    let by_users = [
        ("ldap.search.mode", "USERS"),
        ("ldap.user.memberof.attribute", "MEMBEROF"),
        ("ldap.user.memberof.attribute.pattern", "cn=(.*?),ou=groups"),
    ];
    for (settings, expected) in [
        (&[][..], ["team-billing", "", ""]),
        (&[("ldap.group.member.attribute", "memberUid")], ["", "", "team-billing"]),
        (&[("ldap.group.member.attribute.pattern", "uid=([^,]*),.*")], ["", "team-billing", ""]),
        (&[("ldap.group.name.attribute.pattern", "team-(.*?)")], ["billing", "", ""]),
        (&by_users, ["sales", "", ""]),
        (&[("ldap.search.mode", "NONE")], ["", "", ""]),
    ] {
        with_directory(settings, async |_, directory, _| {
            let groups = ["ANN", "bob", "carl"].map(|user| directory.groups_of(user));
            assert!(!groups[0].is_unknown);
            assert_eq!(groups.map(|groups| groups.names.join(",")), expected, "{settings:?}");
        });
    }
    with_directory(&[("ldap.group.search.base", "ou=large")], async |_, directory, _| {
        assert!(directory.groups_of("a").is_unknown, "a part of the members is not all of them");
    });
}

#[test]
fn groups_outlast_a_short_outage_but_not_a_long_one() {
    let settings = [
        ("ldap.refresh.interval.ms", "5000"),
        ("ldap.retry.timeout.ms", "60000"),
        ("ldap.retry.backoff.ms", "4000"),
        ("ldap.retry.backoff.max.ms", "4000"),
    ];
    with_directory(&settings, async |env, directory, server| {
        let (before, generation) = (directory.groups_of("ann"), directory.generation());
        env.sleep(Duration::from_secs(6)).await;
        server.is_down.store(true, Ordering::Relaxed);
        server.searches.lock().unwrap().clear();
        env.sleep(Duration::from_secs(50)).await;
        assert!((8..=25).contains(&server.searches.lock().unwrap().len()));
        assert_eq!((&directory.groups_of("ann"), directory.generation()), (&before, generation));
        env.sleep(Duration::from_secs(20)).await;
        assert_eq!(
            directory.groups_of("ann"),
            UserGroups { is_unknown: true, ..UserGroups::default() }
        );
        assert_ne!(directory.generation(), generation);
        server.is_down.store(false, Ordering::Relaxed);
        env.sleep(Duration::from_secs(6)).await;
        assert_eq!(directory.groups_of("ann"), before);
    });
}

#[test]
fn what_is_not_understood_is_rejected_by_name() {
    for (name, value) in [
        ("ldap.java.naming.provider.url", "directory:389"),
        ("ldap.java.naming.provider.url", "ldap:///dc=x"),
        ("ldap.java.naming.provider.url", "ldap://a,ldap://b"),
        ("ldap.java.naming.provider.url", "ldap://a/dc=x ldap://b/dc=y"),
        ("ldap.java.naming.security.authentication", "GSSAPI"),
        ("ldap.java.naming.security.protocol", "SASL_SSL"),
        ("ldap.java.naming.security.principal", "cn=without password"),
        ("ldap.java.naming.security.credentials", "without DN"),
        ("ldap.user.search.filter", "(a=b"),
        ("ldap.user.search.filter", "(a=b))(|(c=*)"),
        ("ldap.user.name.attribute", "uid=*)(cn"),
        ("ldap.group.member.attribute.pattern", "no group"),
        ("ldap.cluster.groups", "without tenants"),
        ("ldap.user.password.attribute", "userPassword"),
        ("listener.name.x.plain.ldap.user.search.base", "ou=x"),
    ] {
        assert_eq!(
            read(&[(name, value)]).err().map(|it| it.setting).as_deref(),
            Some(name),
            "{value}"
        );
    }
    let forced = read(&[("ldap.java.naming.security.protocol", "ssl")]).unwrap();
    assert_eq!(forced.connection.urls, ["ldaps://directory"]);
}

#[test]
fn nested_groups_count_through_cycles_and_groups_outside_the_base() {
    for (is_enabled, expected) in [("true", "inner,outer"), ("false", "inner")] {
        let settings =
            [("ldap.group.search.base", "ou=nested"), ("ldap.indirect.groups.enable", is_enabled)];
        with_directory(&settings, async |_, directory, _| {
            let groups = directory.groups_of("bob");
            assert_eq!((groups.names.join(",").as_str(), groups.is_unknown), (expected, false));
        });
    }
}

#[test]
fn a_name_with_two_entries_grants_nothing() {
    let settings = [("ldap.group.search.base", "ou=nested"), ("ldap.tenant.group.prefix", "o")];
    with_directory(&settings, async |_, directory, _| {
        for user in ["carl", "dora", "twin"] {
            let groups = directory.groups_of(user);
            assert!(groups.names.is_empty() && groups.is_unknown, "{user}: {groups:?}");
            assert_eq!(directory.tenant_of(user), Err(TenantError::Ambiguous));
        }
    });
}

#[test]
fn ranges_are_read_to_their_end_unless_they_shift() {
    with_directory(&[("ldap.group.search.base", "ou=ranged")], async |_, directory, _| {
        assert!(["a", "b", "c", "d"].iter().all(|user| directory.groups_of(user).names == ["all"]));
    });
    let settings = [("ldap.group.search.base", "ou=shrinking"), ("ldap.tenant.group.prefix", "a")];
    with_directory(&settings, async |_, directory, _| {
        assert!(!directory.is_loaded());
        assert!(directory.authenticate("ann", "secret").await.is_err(), "the tenant is unknown");
    });
}

#[test]
fn above_the_size_limit_only_members_are_read() {
    with_directory(&[("ldap.user.search.base", "ou=many")], async |_, directory, _| {
        assert_eq!(directory.groups_of("ann").names, ["team-billing"]);
        assert!(directory.needs_lookups(), "the other users can log in too");
    });
}
