//! Checks what the options of a port do to its connections. Only the system has them, so there is
//! nothing to compare with a simulation.

use std::future::poll_fn;
use std::io::{IoSlice, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::task::Poll;
use std::time::Duration;

use socket2::{Domain, Socket, Type};

use crate::{Env, ListenOptions, Listener, OsOptions};

fn run<C: Future<Output = ()>>(check: impl FnOnce(Env) -> C) {
    let env = Env::os(&OsOptions::default()).unwrap();
    env.block_on(check(env.clone()));
    env.shutdown(Duration::from_secs(10));
}

fn listen(env: &Env, options: &ListenOptions) -> (Listener, SocketAddr) {
    let port = env.network().bind((Ipv4Addr::LOCALHOST, 0).into(), options).unwrap();
    let address = port.address();
    (port.listen().unwrap(), address)
}

/// Connects a socket whose own buffers are as small as the system allows.
fn connect(address: SocketAddr) -> Socket {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.set_recv_buffer_size(1).unwrap();
    socket.set_send_buffer_size(1).unwrap();
    socket.set_nonblocking(true).unwrap();
    // The kernel answers for the port, but this call does not wait for that.
    let _ = socket.connect(&address.into());
    socket
}

#[test]
fn as_many_connections_wait_as_the_port_says() {
    run(|env| async move {
        for (backlog, waiting) in [(1, 2), (50, 8)] {
            let options = ListenOptions { backlog, ..ListenOptions::default() };
            let (_listener, address) = listen(&env, &options);
            let clients: Vec<Socket> = (0..8).map(|_| connect(address)).collect();
            let connected = clients.iter().filter(|client| client.peer_addr().is_ok()).count();
            // The kernel lets one more wait than it was told.
            assert_eq!(connected, waiting, "a backlog of {backlog}");
        }
    });
}

#[test]
fn buffers_are_as_large_as_the_port_says() {
    run(|env| async move {
        let (mut received, mut sent) = (Vec::new(), Vec::new());
        for bytes in [10_000, 100_000] {
            let (receive_buffer, send_buffer) = (Some(bytes), Some(bytes));
            let options = ListenOptions { receive_buffer, send_buffer, ..ListenOptions::default() };
            let (listener, address) = listen(&env, &options);
            let mut client = connect(address);
            let (server, _) = listener.accept().await.unwrap();
            let (_reader, mut writer) = server.split();
            let piece = [0; 1_000];
            // Neither side reads, so each can write until the buffers between them are full.
            received.push(std::iter::from_fn(|| client.write(&piece).ok()).sum::<usize>());
            writer.write_all(&piece).await.unwrap();
            let fill = poll_fn(|cx| {
                let mut total = 0;
                while let Poll::Ready(written) =
                    writer.poll_write_vectored(cx, &[IoSlice::new(&piece)], false)
                {
                    total += written.unwrap();
                }
                Poll::Ready(total)
            });
            sent.push(fill.await);
        }
        assert!(received[1] > received[0] + 50_000, "{received:?}");
        assert!(sent[1] > sent[0] + 50_000, "{sent:?}");
    });
}
