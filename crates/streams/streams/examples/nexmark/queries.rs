//! The queries. Persons and auctions have their id as the key, and bids their auction.

use std::time::Duration;

use ottla_streams::serdes::{I64Serde, JsonSerde};
use ottla_streams::{
    BoxError, Consumed, Data, FixedKeyContext, FixedKeyProcessor, Grouped, JoinWindows, KStream,
    Materialized, Produced, StoreBuilder, StreamJoined, StreamsBuilder, TimeWindows, Topology,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::generate::PARTITIONS;
use crate::rows::*;

const WINDOW: Duration = Duration::from_secs(10);
const WINDOW_MS: i64 = 10_000;
/// Longer than any run: for joins without a time limit, and for streams that a repartition topic
/// has put out of order.
const UNBOUNDED: Duration = Duration::from_secs(3_600);

trait Row: Data + Serialize + DeserializeOwned {}
impl<T: Data + Serialize + DeserializeOwned> Row for T {}

struct Query<'a> {
    builder: StreamsBuilder,
    input: &'a str,
    output: &'a str,
}

pub(crate) fn topology(name: &str, input: &str, output: &str) -> Result<Topology, BoxError> {
    let query = Query { builder: StreamsBuilder::new(), input, output };
    match name {
        "q0" => query.write(&query.read::<Bid>("bid")),
        "q1" => query.currency_conversion(),
        "q2" => query.write(&selection(&query.read("bid"))),
        "q3" => query.local_items(),
        "q4" => query.average_price_per_category(),
        "q5" => query.hot_items(),
        "q7" => query.highest_bid(),
        "q8" => query.new_sellers(),
        "q20" => query.bids_with_auctions(),
        _ => match name.strip_prefix("keys-") {
            Some(count) => query.many_keys(count.parse()?),
            None => return Err(format!("unknown query {name}").into()),
        },
    }
    Ok(query.builder.build()?)
}

impl Query<'_> {
    fn read<V: Row>(&self, topic: &str) -> KStream<i64, V> {
        let topic = format!("{}-{topic}", self.input);
        self.builder.stream(&topic, Consumed::with(I64Serde, JsonSerde))
    }

    fn write<V: Row>(&self, rows: &KStream<i64, V>) {
        rows.to(self.output, Produced::with(I64Serde, JsonSerde));
    }

    fn currency_conversion(&self) {
        let in_euros = |bid: Bid| Bid { price: bid.price * 908 / 1_000, ..bid };
        self.write(&self.read("bid").map_values(in_euros));
    }

    fn local_items(&self) {
        let sellers = self
            .read::<Seller>("person")
            .filter(|_, it| it.is_some_and(|it| ["or", "id", "ca"].contains(&&*it.state)));
        let item = |auction: &Listing, seller: &Seller| {
            let Seller { name, city, state } = seller.clone();
            LocalItem { name, city, state, id: auction.id }
        };
        let items = self
            .read::<Listing>("auction")
            .filter(|_, it| it.is_some_and(|it| it.category == 10))
            .select_key(|_, it| Some(it?.seller))
            .join(&sellers, item, JoinWindows::of_time_difference(UNBOUNDED), joined());
        self.write(&items);
    }

    fn average_price_per_category(&self) {
        let valid = |bid: &TimedOffer, it: &Lifetime| {
            let is_valid = (it.date_time..=it.expires).contains(&bid.date_time);
            is_valid.then_some(CategoryPrice { category: it.category, price: bid.price })
        };
        let averages = self
            .read("bid")
            .join(&self.read("auction"), valid, near_auction(), joined())
            .flat_map_values(|price| price)
            .group_by_key(Grouped::with(I64Serde, JsonSerde))
            .reduce(highest)
            .group_by(|_, it| (it.category, it.price), Grouped::with(I64Serde, I64Serde))
            .aggregate(
                Total::default,
                |_, price, it| Total { sum: it.sum + price, count: it.count + 1 },
                |_, price, it| Total { sum: it.sum - price, count: it.count - 1 },
                Materialized::with(I64Serde, JsonSerde),
            )
            .map_values(|&category, it| CategoryPrice {
                category,
                price: it.sum / it.count.max(1),
            });
        self.write(&averages.to_stream());
    }

    fn hot_items(&self) {
        let counts = self
            .read::<Offer>("bid")
            .group_by_key(Grouped::with(I64Serde, JsonSerde))
            .windowed_by(TimeWindows::of_size(WINDOW).advance_by(WINDOW / 5))
            .count()
            .map_values(|at, num| HotItem { start_time: at.window.start, num, auction: at.key })
            .to_stream();
        let by_window =
            counts.group_by(|_, it| Some(it?.start_time), Grouped::with(I64Serde, JsonSerde));
        self.write(&by_window.reduce(highest).to_stream());
    }

    fn highest_bid(&self) {
        let per_auction = self
            .read::<RankedBid>("bid")
            .group_by_key(Grouped::with(I64Serde, JsonSerde))
            .windowed_by(TimeWindows::of_size(WINDOW))
            .reduce(highest)
            .map_values(|at, RankedBid { price, auction, bidder }| HighestBid {
                start_time: at.window.start,
                price,
                auction,
                bidder,
            })
            .to_stream();
        let by_window =
            per_auction.group_by(|_, it| Some(it?.start_time), Grouped::with(I64Serde, JsonSerde));
        self.write(&by_window.reduce(highest).to_stream());
    }

    fn new_sellers(&self) {
        let in_same_window = |auction: &NewAuction, person: &NewPerson| {
            let start_time = person.date_time / WINDOW_MS * WINDOW_MS;
            let seller = || NewSeller { id: person.id, name: person.name.clone(), start_time };
            (start_time..start_time + WINDOW_MS).contains(&auction.date_time).then(seller)
        };
        let windows = JoinWindows::of_time_difference(WINDOW).grace(UNBOUNDED);
        let sellers = self
            .read::<NewAuction>("auction")
            .select_key(|_, it| Some(it?.seller))
            .join(&self.read("person"), in_same_window, windows, joined())
            .flat_map_values(|seller| seller);
        self.write(&sellers);
    }

    fn bids_with_auctions(&self) {
        let items =
            self.read::<Item>("auction").filter(|_, it| it.is_some_and(|it| it.category == 10));
        let both = |bid: &Bid, item: &Item| {
            let Bid { auction, bidder, price, date_time, extra } = bid.clone();
            let Item { item_name, description, seller, .. } = item.clone();
            BidOnItem { auction, bidder, price, date_time, extra, item_name, description, seller }
        };
        self.write(&self.read("bid").join(&items, both, near_auction(), joined()));
    }

    /// Not of Nexmark: q2, after each bid has updated one of `count` keys of a store.
    fn many_keys(&self, count: i64) {
        self.builder.add_state_store(
            StoreBuilder::<i64, Bid>::key_value("keys").with_serdes(I64Serde, JsonSerde),
        );
        let per_task = (count / i64::from(PARTITIONS)).max(1);
        let bids = self.read("bid").process_values(move || UpdateKey { per_task }, &["keys"]);
        self.write(&selection(&bids));
    }
}

fn selection(bids: &KStream<i64, Offer>) -> KStream<i64, Offer> {
    bids.filter(|_, it| it.is_some_and(|it| it.auction % 123 == 0))
}

/// The generator's bids are all within a second of their auction.
fn near_auction() -> JoinWindows {
    JoinWindows::of_time_difference(WINDOW).grace(WINDOW)
}

fn joined<V: Row, W: Row>() -> StreamJoined<i64, V, W> {
    StreamJoined::with(I64Serde, JsonSerde, JsonSerde)
}

fn highest<V: Ord + Clone>(best: V, next: &V) -> V {
    if *next > best { next.clone() } else { best }
}

struct UpdateKey {
    per_task: i64,
}

impl FixedKeyProcessor<i64, Bid> for UpdateKey {
    type Value = Offer;

    fn process(
        &mut self,
        _: Option<&i64>,
        bid: Option<Bid>,
        context: &mut FixedKeyContext<'_, Offer>,
    ) -> Result<(), BoxError> {
        let (Some(bid), Some(at)) = (bid, context.record_metadata()) else { return Ok(()) };
        // Scatters the keys, which take turns, so that no cache holds the next one.
        let key = (at.offset % self.per_task).wrapping_mul(0x2545_F491_4F6C_DD1D);
        let offer = Offer { auction: bid.auction, price: bid.price };
        let mut store = context.key_value_store::<i64, Bid>("keys")?;
        let before = store.get(&key)?.map_or(0, |it| it.price);
        store.put(&key, &Bid { price: before + bid.price, ..bid })?;
        Ok(context.forward(Some(offer))?)
    }
}
