//! The quotas of an image, and which of them holds for a client.

use std::collections::BTreeMap;

use metadata::{ClientQuotasImage, QuotaEntity, SharedTree, Tenant};
use sorting::CollectMap as _;
use wire::Str;

/// What quotas limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum QuotaKind {
    /// Bytes per second of Produce requests.
    Produce,
    /// Bytes per second of Fetch responses.
    Fetch,
    /// Percent of the time of one thread.
    Request,
    /// Partitions created and deleted per second.
    ControllerMutation,
}

impl QuotaKind {
    /// All of them.
    pub const ALL: [Self; 4] =
        [Self::Produce, Self::Fetch, Self::Request, Self::ControllerMutation];

    /// The name in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Produce => "Produce",
            Self::Fetch => "Fetch",
            Self::Request => "Request",
            Self::ControllerMutation => "ControllerMutation",
        }
    }

    /// The name of the quota in the metadata and in tools.
    pub fn key(self) -> &'static str {
        match self {
            Self::Produce => "producer_byte_rate",
            Self::Fetch => "consumer_byte_rate",
            Self::Request => "request_percentage",
            Self::ControllerMutation => "controller_mutation_rate",
        }
    }
}

/// The clients that share one quota: those of a user, those with a client id, or both. What is
/// empty does not matter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Sharers {
    pub user: Str,
    pub client_id: Str,
}

/// Half of the name of an entity with quotas.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    /// The quota is not about it.
    Any,
    /// Everybody without a quota of their own.
    Default,
    Named(Str),
}

type Bounds = SharedTree<(Part, Part), f64>;

/// The quotas of users and client ids, ordered for questions.
#[derive(Clone, Debug, Default)]
pub struct QuotaRules {
    image: ClientQuotasImage,
    kinds: [Bounds; QuotaKind::ALL.len()],
}

impl QuotaRules {
    /// The rules of an image.
    pub fn new(image: &ClientQuotasImage) -> Self {
        Self::default().updated(image)
    }

    /// The rules of another image. The cost follows the number of entities that differ.
    #[must_use]
    pub fn updated(&self, image: &ClientQuotasImage) -> Self {
        let mut rules = Self { image: image.clone(), kinds: self.kinds.clone() };
        for change in self.image.entities.differences(&image.entities) {
            let part = |kind: &str| match change.key.get(kind) {
                None => Part::Any,
                Some(None) => Part::Default,
                Some(Some(name)) => Part::Named(name.clone()),
            };
            let (user, client_id) = (part("user"), part("client-id"));
            if (&user, &client_id) == (&Part::Any, &Part::Any) {
                continue;
            }
            for kind in QuotaKind::ALL {
                let bounds = &mut rules.kinds[kind as usize];
                let key = (user.clone(), client_id.clone());
                match change.after.and_then(|quotas| quotas.get(kind.key())) {
                    Some(bound) => bounds.insert(key, *bound),
                    None => bounds.remove(&key),
                };
            }
        }
        rules
    }

    /// The quota of a client, and who shares it (kafka-semantics 176). `None` if nothing limits it.
    pub fn find(&self, kind: QuotaKind, user: &Str, client_id: &Str) -> Option<(Sharers, f64)> {
        let bounds = &self.kinds[kind as usize];
        if bounds.is_empty() {
            return None;
        }
        let named = |name: &Str| Part::Named(name.clone());
        let both = [
            (named(user), named(client_id)),
            (named(user), Part::Default),
            (named(user), Part::Any),
            (Part::Default, named(client_id)),
            (Part::Default, Part::Default),
            (Part::Default, Part::Any),
            (Part::Any, named(client_id)),
            (Part::Any, Part::Default),
        ];
        // As in Apache Kafka, a client without an id is not one of the default id.
        let fits =
            |(_, of_client): &&(Part, Part)| !client_id.is_empty() || *of_client == Part::Any;
        let mut fitting = both.iter().filter(fits);
        let ((of_user, of_client), bound) =
            fitting.find_map(|key| Some((key, *bounds.get(key)?)))?;
        let named = |part: &Part, name: &Str| match part {
            Part::Any => Str::new(),
            _ => name.detach(),
        };
        let (user, client_id) = (named(of_user, user), named(of_client, client_id));
        Some((Sharers { user, client_id }, bound))
    }

    /// The same for a user of a tenant: the tenant's own quotas in the same order, then the defaults
    /// of the cluster. A quota for a client id is not shared with other tenants.
    pub fn find_in(
        &self,
        tenant: Option<&Tenant>,
        kind: QuotaKind,
        user: &Str,
        client_id: &Str,
    ) -> Option<(Sharers, f64)> {
        let Some(tenant) = tenant else { return self.find(kind, user, client_id) };
        let (bounds, any_user) = (&self.kinds[kind as usize], tenant.any_quota_user());
        let levels = [(user, user), (&tenant.default_quota_user(), user), (&any_user, &any_user)];
        for (stored, sharer) in levels {
            for of_client in [Part::Named(client_id.clone()), Part::Default, Part::Any] {
                let shared_id = match of_client {
                    Part::Any => Str::new(),
                    _ if client_id.is_empty() => continue,
                    _ => client_id.detach(),
                };
                if let Some(bound) = bounds.get(&(Part::Named(stored.clone()), of_client)) {
                    return Some((Sharers { user: sharer.detach(), client_id: shared_id }, *bound));
                }
            }
        }
        let (mut sharers, bound) = self.find(kind, user, client_id)?;
        if sharers.user.is_empty() {
            sharers.user = any_user;
        }
        Some((sharers, bound))
    }
}

/// The connections per second that addresses may open, by their names as they were set; `None` is
/// the default of all others.
pub fn connection_rates(image: &ClientQuotasImage) -> BTreeMap<Option<Str>, f64> {
    // An address is never combined with a user or a client id, so these entities are adjacent.
    let first = QuotaEntity::from([(Str::from_static("ip"), None)]);
    let from_first = image.entities.iter_from(|entity| *entity < first);
    let addresses = from_first.map_while(|(entity, quotas)| Some((entity.get("ip")?, quotas)));
    let rates = addresses.filter_map(|(address, quotas)| {
        Some((address.clone(), *quotas.get("connection_creation_rate")?))
    });
    rates.collect_map()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Kinds and names; `None` is the default of the kind.
    type Entity<'a> = &'a [(&'static str, Option<&'static str>)];

    fn image(quotas: &[(Entity<'_>, f64)]) -> ClientQuotasImage {
        let mut image = ClientQuotasImage::default();
        for (entity, bound) in quotas {
            let parts = entity.iter().map(|(kind, name)| (Str::from(*kind), name.map(Str::from)));
            let quota = [(Str::from("producer_byte_rate"), *bound)].into_iter().collect();
            image.entities.insert(parts.collect(), quota);
        }
        image
    }

    fn found(rules: &QuotaRules, user: &'static str, client: &'static str) -> Option<String> {
        let found = rules.find(QuotaKind::Produce, &Str::from(user), &Str::from(client));
        found.map(|(of, bound)| format!("{bound} {}/{}", of.user, of.client_id))
    }

    #[test]
    fn kafka_semantics_176_the_most_precise_quota_holds() {
        let (user, client) = ("user", "client-id");
        // In the order of precedence, each with what `ann` and `app` get of it.
        let quotas: [(&[_], f64, &str); 8] = [
            (&[(user, Some("ann")), (client, Some("app"))], 1.0, "1 ann/app"),
            (&[(user, Some("ann")), (client, None)], 2.0, "2 ann/app"),
            (&[(user, Some("ann"))], 3.0, "3 ann/"),
            (&[(user, None), (client, Some("app"))], 4.0, "4 ann/app"),
            (&[(user, None), (client, None)], 5.0, "5 ann/app"),
            (&[(user, None)], 6.0, "6 ann/"),
            (&[(client, Some("app"))], 7.0, "7 /app"),
            (&[(client, None)], 8.0, "8 /app"),
        ];
        let mut rules = QuotaRules::default();
        for from in 0..quotas.len() {
            let left: Vec<_> = quotas[from..].iter().map(|(entity, b, _)| (*entity, *b)).collect();
            rules = rules.updated(&image(&left));
            assert_eq!(found(&rules, "ann", "app").as_deref(), Some(quotas[from].2));
            assert_eq!(rules.find(QuotaKind::Fetch, &Str::new(), &Str::new()), None);
        }
        let rules = QuotaRules::new(&image(&[(&[(user, Some("ann"))], 3.0)]));
        assert_eq!(found(&rules, "bob", "app"), None);
    }

    #[test]
    fn connection_rates_are_found_among_other_quotas() {
        let mut image = image(&[(&[("client-id", Some("z"))], 1.0), (&[("user", None)], 2.0)]);
        let expected = BTreeMap::from([(None, 3.0), (Some(Str::from("10.0.0.1")), 4.0)]);
        for (address, rate) in &expected {
            let quotas = [(Str::from("connection_creation_rate"), *rate)];
            image.entities.insert([(Str::from("ip"), address.clone())].into(), quotas.into());
        }
        assert_eq!(connection_rates(&image), expected);
    }

    #[test]
    fn a_client_without_an_id_shares_no_default() {
        let clients: (&[_], f64) = (&[("client-id", None)], 8.0);
        let rules = QuotaRules::new(&image(&[clients]));
        assert_eq!(found(&rules, "ann", ""), None);
        let rules = QuotaRules::new(&image(&[clients, (&[("user", None)], 6.0)]));
        assert_eq!(found(&rules, "ann", "").as_deref(), Some("6 ann/"));
    }
}
