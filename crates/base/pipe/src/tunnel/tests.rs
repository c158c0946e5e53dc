//! Channels over a simulated socket.

use std::time::Duration;

use bytes::BytesMut;
use env::{Env, ListenOptions, SocketReader, Task};
use tokio::sync::mpsc;

use super::frame::{Decoder, Event, Kind, Violation, header};
use super::state::{State, WINDOW_BYTES};
use super::*;

struct Sides {
    opening: Tunnel,
    accepted: mpsc::UnboundedReceiver<Halves>,
    pumps: [Task<io::Result<()>>; 2],
}

impl Sides {
    async fn start(env: &Env) -> Self {
        let port = env.network().bind(([127, 0, 0, 1], 80).into(), &ListenOptions::default());
        let port = port.unwrap();
        let address = port.address();
        let listener = port.listen().unwrap();
        let (mut reader, mut writer) = env.network().connect(address).await.unwrap().split();
        let opening = Tunnel::default();
        let (tunnel, own) = (opening.clone(), env.clone());
        let near = env
            .spawn("near", async move { tunnel.run(&own, &mut reader, &mut writer, None).await });
        let (mut reader, mut writer) = listener.accept().await.unwrap().0.split();
        let ((sender, accepted), own) = (mpsc::unbounded_channel(), env.clone());
        let far = env.spawn("far", async move {
            let accept = move |halves: Halves| drop(sender.send(halves));
            Tunnel::default().run(&own, &mut reader, &mut writer, Some(&accept)).await
        });
        Self { opening, accepted, pumps: [near, far] }
    }

    async fn channel(&mut self) -> (Halves, Halves) {
        (self.opening.open().await.unwrap(), self.accepted.recv().await.unwrap())
    }
}

/// Reads `count` bytes, or up to the end of the stream.
async fn read(reader: &mut SocketReader, count: usize) -> BytesMut {
    let mut buffer = BytesMut::new();
    while buffer.len() < count {
        buffer.reserve(100_000);
        if reader.read(&mut buffer).await.unwrap() == 0 {
            break;
        }
    }
    buffer
}

#[test]
fn a_channel_that_is_not_read_delays_no_other_and_loses_nothing() {
    let env = Env::sim(1);
    env.block_on(async {
        let mut sides = Sides::start(&env).await;
        let (mut near, mut stalled) = sides.channel().await;
        let bulk: Vec<u8> = (0..=250).collect::<Vec<u8>>().repeat(3 * WINDOW_BYTES / 251);
        let sent = bulk.clone();
        let writing = env.spawn("bulk", async move {
            near.1.write_all(&sent).await.unwrap();
            drop(near);
        });
        env.sleep(Duration::from_secs(1)).await;
        assert!(!writing.is_finished());

        let (mut client, mut server) = sides.channel().await;
        client.1.write_all(b"ping").await.unwrap();
        assert_eq!(&read(&mut server.0, 4).await[..], b"ping");
        server.1.write_all(b"pong").await.unwrap();
        drop(server);
        assert_eq!(&read(&mut client.0, usize::MAX).await[..], b"pong");
        assert!(client.1.write_all(b"late").await.is_err());

        assert!(read(&mut stalled.0, usize::MAX).await[..] == bulk[..]);
    });
}

#[test]
fn channels_end_with_their_tunnel() {
    let env = Env::sim(1);
    env.block_on(async {
        let mut sides = Sides::start(&env).await;
        let (mut client, mut server) = sides.channel().await;
        sides.pumps[1].abort();
        assert!(read(&mut client.0, 1).await.is_empty());
        assert!(read(&mut server.0, 1).await.is_empty());
        assert!(!sides.opening.takes_channels() && sides.opening.open().await.is_err());
    });
}

#[test]
fn a_tunnel_ends_only_after_its_last_channel() {
    let env = Env::sim(1);
    env.block_on(async {
        let mut sides = Sides::start(&env).await;
        let channel = sides.channel().await;
        env.sleep(Duration::from_secs(600)).await;
        assert!(sides.opening.takes_channels());
        drop(channel);
        env.sleep(Duration::from_secs(61)).await;
        assert!(sides.pumps.iter().all(Task::is_finished));
    });
}

#[test]
fn violations_of_the_protocol_are_rejected() {
    let mut state = State::default();
    let open = || Event::Open { credit: 1 };
    assert_eq!(state.receive(2, open(), false), Err(Violation::Open(2)));
    assert_eq!(state.receive(2, open(), true), Ok(true));
    assert_eq!(state.receive(2, open(), true), Err(Violation::Open(2)));
    assert_eq!(state.receive(1, open(), true), Err(Violation::Open(1)));
    assert_eq!(state.receive(2, Event::Data(&vec![0; WINDOW_BYTES]), true), Ok(false));
    assert_eq!(state.receive(2, Event::Data(&[0]), true), Err(Violation::Credit(2)));
    state.grant(2, WINDOW_BYTES);
    assert_eq!(state.receive(2, Event::Data(&vec![0; WINDOW_BYTES]), true), Ok(false));
    assert_eq!(state.receive(2, Event::Data(&[0]), true), Err(Violation::Credit(2)));
    assert_eq!(Decoder::default().decode(&mut &[9; 9][..]), Err(Violation::Kind(9)));
}

#[test]
fn frames_may_be_cut_anywhere() {
    let stream = [&header(Kind::Data, 7, 3)[..], b"abc", &header(Kind::Close, 7, 0)].concat();
    for cut in 0..stream.len() {
        let (mut decoder, mut data, mut is_closed) = (Decoder::default(), Vec::new(), false);
        let mut start = 0;
        for end in [cut, stream.len()] {
            let mut rest = &stream[start..end];
            while let Some((channel, event)) = decoder.decode(&mut rest).unwrap() {
                assert_eq!(channel, 7);
                match event {
                    Event::Data(bytes) => data.extend_from_slice(bytes),
                    other => is_closed = other == Event::Close,
                }
            }
            start = end - rest.len();
        }
        assert!(data == b"abc" && is_closed, "cut at {cut}");
    }
}
