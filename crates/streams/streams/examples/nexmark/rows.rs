//! The fields that the queries read and write. `bench/nexmark/KafkaStreamsQueries.java` has the same.

use serde::{Deserialize, Serialize};

macro_rules! rows {
    ($($name:ident { $($field:ident: $type:ty),* })*) => {$(
        #[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub(crate) struct $name { $(pub(crate) $field: $type),* }
    )*};
}

rows! {
    Bid { auction: i64, bidder: i64, price: i64, date_time: i64, extra: String }
    Offer { auction: i64, price: i64 }
    TimedOffer { price: i64, date_time: i64 }
    Seller { name: String, city: String, state: String }
    Listing { id: i64, seller: i64, category: i64 }
    LocalItem { name: String, city: String, state: String, id: i64 }
    Lifetime { category: i64, date_time: i64, expires: i64 }
    CategoryPrice { category: i64, price: i64 }
    Total { sum: i64, count: i64 }
    HotItem { start_time: i64, num: i64, auction: i64 }
    RankedBid { price: i64, auction: i64, bidder: i64 }
    HighestBid { start_time: i64, price: i64, auction: i64, bidder: i64 }
    NewPerson { id: i64, name: String, date_time: i64 }
    NewAuction { seller: i64, date_time: i64 }
    NewSeller { id: i64, name: String, start_time: i64 }
    Item { item_name: String, description: String, seller: i64, category: i64 }
    BidOnItem {
        auction: i64, bidder: i64, price: i64, date_time: i64, extra: String,
        item_name: String, description: String, seller: i64
    }
}
