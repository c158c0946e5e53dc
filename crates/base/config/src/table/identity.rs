//! Identities from outside the cluster (LDAP, OpenID Connect), and the audit topic.

use crate::setting::{Setting, boolean, int, list, long, password, string};
use crate::valid::Items;

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    string("audit.log.events", "CHANGES").one_of(&["DENIED", "CHANGES", "ALL"]).own().works().doc(
        "What the audit topic records: `DENIED` requests and failed logins; with `CHANGES` \
         also allowed administrative changes; with `ALL` also logins and reads and writes.",
    ),
    string("audit.log.topic", "").own().works().doc(
        "Topic to which this node writes its audit events. If empty, there is only the logger \
         `requests::audit`. `--secure` makes `_ottla_audit` the default.",
    ),
    string("authentication.listener.name", "").own().works().doc(
        "SASL listener at which the users of this node's HTTP services authenticate. If \
         empty, the inter-broker listener if it has SASL, else the first one that has.",
    ),
    string("confluent.oauth.groups.claim.name", "").own().works().doc(
        "Claim of OAUTHBEARER tokens with the user's groups, or a path such as \
         `realm_access.roles`; several are separated by commas. If empty, tokens carry no groups.",
    ),
    long("history.max.bytes", 8_388_608).between(0, 33_554_432).own().works().doc(
        "Disk space of a broker for the change history that `ottla undo` uses. Each tenant gets a \
         quarter of this in addition. 0 turns the history off.",
    ),
    string("ldap.cluster.groups", "").own().works().doc(
        "With `ldap.tenant.group.prefix`, the comma-separated LDAP groups whose members log in \
         outside tenants. Users in none of these and in no tenant's group cannot log in.",
    ),
    int("ldap.com.sun.jndi.ldap.connect.timeout", 30_000)
        .at_least(1)
        .own()
        .works()
        .doc("Time limit for connecting to one LDAP server, in ms."),
    int("ldap.com.sun.jndi.ldap.read.timeout", 30_000)
        .at_least(1)
        .own()
        .works()
        .doc("Time limit for a bind or one page of a search, in ms."),
    string("ldap.group.member.attribute", "member")
        .own()
        .works()
        .doc("Attribute of a group that lists its members."),
    string("ldap.group.member.attribute.pattern", "").own().works().doc(
        "Regular expression whose first group extracts the user name from a member. If empty, \
         a member is a user's name or DN.",
    ),
    string("ldap.group.name.attribute", "cn").own().works().doc("Attribute with a group's name."),
    string("ldap.group.name.attribute.pattern", "")
        .own()
        .works()
        .doc("Regular expression whose first group extracts the group name from that attribute."),
    string("ldap.group.object.class", "groupOfNames").own().works().doc("Object class of groups."),
    string("ldap.group.search.base", "ou=groups")
        .own()
        .works()
        .doc("Base DN of the search for groups."),
    string("ldap.group.search.filter", "").own().works().doc("Additional LDAP filter for groups."),
    int("ldap.group.search.scope", 1)
        .between(0, 2)
        .own()
        .works()
        .doc("Scope of the search for groups: 0 the base, 1 one level, 2 the subtree."),
    boolean("ldap.indirect.groups.enable", true)
        .own()
        .works()
        .doc("Whether nested groups and Active Directory's primary groups count."),
    string("ldap.java.naming.factory.initial", "")
        .low()
        .never()
        .own()
        .doc("JNDI context factory. Java classes are not loaded."),
    string("ldap.java.naming.provider.url", "").own().works().doc(
        "LDAP servers, as `ldaps://host:port` or `ldap://host:port`, separated by spaces and \
         tried in order. If empty, LDAP is off.",
    ),
    string("ldap.java.naming.referral", "ignore")
        .one_of(&["ignore"])
        .low()
        .own()
        .never()
        .doc("Referrals are not followed."),
    string("ldap.java.naming.security.authentication", "simple")
        .own()
        .works()
        .doc("How the node binds for searches: `simple`, or `none` for anonymous searches."),
    password("ldap.java.naming.security.credentials")
        .own()
        .works()
        .doc("Password of the account for searches."),
    string("ldap.java.naming.security.principal", "")
        .own()
        .works()
        .doc("DN of the account for searches. If empty, searches are anonymous."),
    string("ldap.java.naming.security.protocol", "")
        .own()
        .works()
        .doc("`SSL` uses TLS also with `ldap://` URLs."),
    long("ldap.refresh.interval.ms", 60_000)
        .at_least(1)
        .own()
        .works()
        .doc("Time between reloads of the groups. Persistent search (0) is not supported."),
    long("ldap.retry.backoff.max.ms", 1_000)
        .at_least(1)
        .own()
        .works()
        .doc("Longest pause before a failed reload of the groups is retried."),
    long("ldap.retry.backoff.ms", 100)
        .at_least(1)
        .own()
        .works()
        .doc("First pause before a failed reload of the groups is retried."),
    long("ldap.retry.timeout.ms", 3_600_000).at_least(0).own().works().doc(
        "How long the last groups stay in use while reloads fail. After that, no group grants \
         anything, and the DENY ACLs of all groups and roles apply to everybody.",
    ),
    string("ldap.search.mode", "GROUPS").one_of(&["GROUPS", "USERS", "NONE"]).own().works().doc(
        "Where memberships are read: from `GROUPS`, from `USERS`, or `NONE` to use LDAP only \
         for passwords.",
    ),
    int("ldap.search.page.size", 0)
        .at_least(0)
        .own()
        .works()
        .doc("Entries per page of a search; 0 disables paging."),
    string("ldap.ssl.endpoint.identification.algorithm", "https")
        .own()
        .works()
        .doc("Hostname verification of the LDAP servers' certificates; empty disables it."),
    password("ldap.ssl.key.password")
        .own()
        .works()
        .doc("Password of the private key in the keystore for LDAP."),
    string("ldap.ssl.keystore.location", "")
        .own()
        .works()
        .doc("Keystore with a client certificate for the LDAP servers: PEM, PKCS#12 or JKS."),
    password("ldap.ssl.keystore.password").own().works().doc("Password of the keystore for LDAP."),
    string("ldap.ssl.keystore.type", "").low().never().own().doc("Unused: the format is detected."),
    string("ldap.ssl.truststore.location", "").own().works().doc(
        "Truststore for verifying the LDAP servers. If empty, the system's CA certificates \
         are used.",
    ),
    password("ldap.ssl.truststore.password")
        .own()
        .works()
        .doc("Password of the truststore for LDAP."),
    string("ldap.ssl.truststore.type", "")
        .low()
        .never()
        .own()
        .doc("Unused: the format is detected."),
    string("ldap.tenant.group.prefix", "").own().works().doc(
        "Members of the LDAP group with this prefix followed by a tenant's name log in to that \
         tenant. If empty, LDAP users belong to no tenant.",
    ),
    string("ldap.user.memberof.attribute", "memberof")
        .own()
        .works()
        .doc("Attribute of a user that lists its groups, for the search mode `USERS`."),
    string("ldap.user.memberof.attribute.pattern", "")
        .own()
        .works()
        .doc("Regular expression whose first group extracts the group name from that attribute."),
    string("ldap.user.name.attribute", "uid").own().works().doc("Attribute with a user's name."),
    string("ldap.user.name.attribute.pattern", "")
        .own()
        .works()
        .doc("Regular expression whose first group extracts the user name from that attribute."),
    string("ldap.user.object.class", "person").own().works().doc("Object class of users."),
    string("ldap.user.search.base", "ou=users")
        .own()
        .works()
        .doc("Base DN of the search for users."),
    string("ldap.user.search.filter", "")
        .own()
        .works()
        .doc("Additional LDAP filter for users. Only those who match can log in."),
    int("ldap.user.search.scope", 1)
        .between(0, 2)
        .own()
        .works()
        .doc("Scope of the search for users: 0 the base, 1 one level, 2 the subtree."),
    list("principal.shared.names", "").items(Items::ANY).own().works().doc(
        "Logins that may use a name which belongs to another source, as `SOURCE:NAME` or \
         `SOURCE:*`. The sources are `token`, `directory`, `kerberos` and `local`.",
    ),
    boolean("sasl.oauthbearer.allow.unsigned", false).own().works().doc(
        "Whether a listener without a JWKS URL accepts unsigned tokens, with which a client \
         can claim any name. If false, the node does not start with such a listener.",
    ),
    string("sasl.oauthbearer.cluster.principals", "").own().works().doc(
        "With a tenant claim, who may log in without it, outside tenants: `User:NAME`, \
         `Group:NAME` or `User:*`, separated by semicolons.",
    ),
    string("sasl.oauthbearer.fallback.claim.name", "").own().works().doc(
        "Claim that names the principal of a token without `sasl.oauthbearer.sub.claim.name`, \
         such as an application's token.",
    ),
    string("sasl.oauthbearer.fallback.prefix", "client-")
        .own()
        .works()
        .doc("Prefix of the names from the fallback claim. Other tokens cannot have such a name."),
    string("sasl.oauthbearer.group.mapping", "")
        .own()
        .works()
        .doc("Additional names for the groups in tokens, as `ID=NAME`, separated by commas."),
    string("sasl.oauthbearer.tenant.claim.name", "").own().works().doc(
        "Claim of OAUTHBEARER tokens with the name of the user's tenant, or a path. If empty, \
         tokens belong to no tenant.",
    ),
    string("sasl.oauthbearer.tenant.mapping", "").own().works().doc(
        "Tenants by the value of the tenant claim, as `VALUE=TENANT`, separated by commas. \
         `VALUE=` counts as no claim. If set, tokens with other values are rejected.",
    ),
    boolean("secure.checks.enable", true).own().works().doc(
        "Whether a data directory of `--secure` refuses to start without an authorizer, or with \
         rights for anonymous clients.",
    ),
];
