//! LDAP and the audit topic, on brokers that have them configured.

use crate::metric::metrics;

metrics! {
    /// Passwords checked against LDAP, by result: `accepted`, `refused` or `unavailable`.
    LDAP_LOGINS: Counter "ottla_ldap_logins_total" in "logins" ["result"];
    /// Time since the groups were last loaded from LDAP; before the first load, since the start.
    LDAP_GROUPS_AGE: Gauge "ottla_ldap_groups_age_seconds" in "seconds" [];
    /// Users that belong to at least one LDAP group.
    LDAP_MEMBERS: Gauge "ottla_ldap_group_members" in "users" [];
    /// Attempts to load the groups from LDAP that failed.
    LDAP_FAILURES: Counter "ottla_ldap_refresh_failures_total" in "attempts" [];
    /// Events that the audit topic has acknowledged.
    AUDIT_WRITTEN: Counter "ottla_audit_events_written_total" in "events" [];
    /// Events that were lost because the queue for the audit topic was full.
    AUDIT_DROPPED: Counter "ottla_audit_events_dropped_total" in "events" [];
}
