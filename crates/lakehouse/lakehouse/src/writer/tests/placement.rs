//! Tables in a data directory stay with the broker that has their files.

use std::sync::Arc;

use client_core::{StateTopic, Str};
use jobs::Runner;
use metadata::Image;

use super::world::{SECOND, run};
use crate::{Tables, local_warehouse};

#[test]
fn a_joining_broker_does_not_take_the_tables() {
    run(1, async |world| {
        let name = Str::from_static(system_topics::ICEBERG_CATALOG);
        StateTopic::new(world.admin.cluster(), name).ensure_compacted(1).await.unwrap();
        // Format 19 has no record, broker 2 has no replica of the catalog, and 7 is not registered.
        for (recorded, expected) in [(None, 1), (Some(2), 2), (Some(7), 1)] {
            if let Some(id) = recorded {
                local_warehouse::record(&world.admin, id).await.unwrap();
            }
            world.env.sleep(SECOND).await;
            let view = world.broker.get().unwrap();
            let mut image = Image::clone(&view.image().unwrap());
            let stored = image.configs.of_cluster("iceberg.warehouse.broker");
            assert_eq!(stored.map(|it| it.parse::<i32>().unwrap()), recorded);
            let brokers = &mut Arc::make_mut(&mut image.cluster).brokers;
            for id in [0, 2] {
                let mut joined = Arc::clone(&brokers[&1]);
                Arc::make_mut(&mut joined).id = id;
                brokers.insert(id, joined);
            }
            assert_eq!(Tables::broker(&image, &view.config().unwrap(), "t"), Some(expected));
        }
    });
}
