//! Tests of quota enforcement.

use std::collections::BTreeMap;

use env::Env;
use metadata::controller::Reason;
use wire::ApiKey;

use super::*;
use crate::context::RequestContext;

fn image(quotas: &[(&'static str, &'static str, f64)]) -> Image {
    let mut image = ClientQuotasImage::default();
    for (user, key, bound) in quotas {
        let entity = BTreeMap::from([(Str::from("user"), Some(Str::from(*user)))]);
        let mut of_entity = image.entities.get(&entity).cloned().unwrap_or_default();
        of_entity.insert(Str::from(*key), *bound);
        image.entities.insert(entity, of_entity);
    }
    Image { client_quotas: Arc::new(image), ..Image::default() }
}

/// Runs on simulated time.
fn with_quotas(test: impl AsyncFnOnce(Env, Quotas)) {
    let env = Env::sim(1);
    let quotas = Quotas::new(env.clock(), 11, 1);
    env.clone().block_on(test(env, quotas));
}

#[test]
fn a_response_that_is_too_much_is_not_counted_and_comes_later() {
    with_quotas(async |env, quotas| {
        let image = image(&[("ann", "consumer_byte_rate", 1_000.0)]);
        assert!(quotas.of_client(&image, &Str::from("bob"), &Str::new()).is_none());
        let limits = quotas.of_client(&image, &Str::from("ann"), &Str::new()).expect("a quota");
        assert_eq!(limits.fetch_bytes_max(), 10_000);
        assert_eq!(limits.fetch(10_000), Duration::ZERO);
        let wait = limits.fetch(500);
        assert_eq!(wait, Duration::from_millis(500));
        assert_eq!(limits.fetch(500), wait);
        env.sleep(Duration::from_secs(11)).await;
        assert_eq!(limits.fetch(500), Duration::ZERO);
        let used = quotas.usages(10);
        assert_eq!((used.len(), used[0].kind), (1, QuotaKind::Fetch));
        assert_eq!(quotas.usages(0).len(), 0);
    });
}

#[test]
fn a_new_quota_holds_for_what_was_taken_before() {
    with_quotas(async |_, quotas| {
        let of = |bound| {
            let image = image(&[("ann", "producer_byte_rate", bound)]);
            quotas.of_client(&image, &Str::from("ann"), &Str::from("app")).expect("a quota")
        };
        assert_eq!(of(1e9).produced(20_000), Duration::ZERO);
        assert_eq!(of(1_000.0).produced(0), Duration::from_secs(10));
        assert_eq!(of(2_000.0).produced(0), Duration::ZERO);
    });
}

#[test]
fn time_counts_as_percent_of_a_thread_and_holds_up_for_a_second_at_most() {
    with_quotas(async |_, quotas| {
        let image = image(&[("ann", "request_percentage", 1.0)]);
        let limits = quotas.of_client(&image, &Str::from("ann"), &Str::new()).expect("a quota");
        // The quota allows 100 ms in ten seconds.
        assert_eq!(limits.spent(Duration::from_millis(100)), Duration::ZERO);
        assert_eq!(limits.spent(Duration::from_millis(5)), Duration::from_millis(500));
        assert_eq!(limits.spent(Duration::from_millis(95)), Duration::from_secs(1));
    });
}

#[test]
fn kafka_apis_29_old_clients_are_held_up_and_new_ones_refused() {
    with_quotas(async |env, quotas| {
        let image = image(&[("ANONYMOUS", "controller_mutation_rate", 1.0)]);
        let of = |version| {
            let context = RequestContext {
                api: Some(ApiKey::CreateTopics),
                ..RequestContext::of_this_node(version)
            };
            quotas.mutations(&image, &context, 6)
        };
        let first = of(6);
        // The bucket has eleven tokens, and may go below zero once.
        assert_eq!((first.take(10), first.take(3)), (Ok(()), Ok(())));
        assert_eq!(first.throttle_time_ms(), 0);
        let refused = of(7);
        assert_eq!(refused.take(1).map_err(|it| it.reason), Err(Reason::ThrottlingQuotaExceeded));
        assert_eq!(refused.throttle_time_ms(), 2_000);
        let old = of(5);
        assert_eq!(old.take(1), Ok(()));
        assert_eq!(old.throttle_time_ms(), 3_000);
        env.sleep(Duration::from_secs(3)).await;
        assert_eq!((old.throttle_time_ms(), of(6).take(1)), (0, Ok(())));
        let own = quotas.mutations(&image, &RequestContext::of_this_node(7), 6);
        assert_eq!(own.take(1_000), Ok(()));
    });
}

#[test]
fn what_idle_clients_took_is_forgotten() {
    with_quotas(async |env, quotas| {
        let mut all = ClientQuotasImage::default();
        let entity = BTreeMap::from([(Str::from("client-id"), None)]);
        let quota = BTreeMap::from([(Str::from("producer_byte_rate"), 1.0)]);
        all.entities.insert(entity, quota);
        let image = Image { client_quotas: Arc::new(all), ..Image::default() };
        for client in 0..10_000 {
            let client_id = Str::from(client.to_string());
            let limits = quotas.of_client(&image, &Str::from("ann"), &client_id);
            limits.expect("a quota").produced(1);
            env.sleep(Duration::from_millis(20)).await;
        }
        let kept = quotas.usages(usize::MAX).len();
        assert!(kept < 2_500, "{kept}");
    });
}
