//! A server that echoes requests, and notes on which thread.

use std::io::IoSlice;
use std::thread::ThreadId;
use std::time::Duration;

use bytes::BytesMut;
use env::{OsOptions, SocketReader, Task};
use parking_lot::Mutex;

use super::frames::Assembly;
use super::placement::Place;
use super::*;

const BRIEF: u16 = 0;
const LONG: u16 = 1;
/// A brief request without a response.
const SILENT: u16 = 2;

fn brief() -> BriefApis {
    BriefApis::new(|key| key != LONG as i16)
}

fn request(key: u16, id: i32, padding: usize) -> Vec<u8> {
    let body = [&key.to_be_bytes()[..], &[0, 0], &id.to_be_bytes(), &vec![7; padding]].concat();
    [&(body.len() as i32).to_be_bytes()[..], &body].concat()
}

fn response(request: &[u8]) -> Vec<u8> {
    [&(request.len() as i32 - 8).to_be_bytes()[..], &request[8..]].concat()
}

async fn frame(reader: &mut SocketReader) -> BytesMut {
    let mut frame = BytesMut::new();
    reader.read(&mut frame).await.unwrap();
    frame
}

type Threads = Arc<Mutex<Vec<ThreadId>>>;

fn echo(caller: &Env, executor: &Executor) -> (Halves, Task<()>, Threads) {
    let threads = Threads::default();
    let noted = Arc::clone(&threads);
    let (client, serving) =
        open(caller, executor, brief(), |(mut reader, mut writer)| async move {
            loop {
                let request = frame(&mut reader).await;
                if request.is_empty() {
                    return;
                }
                noted.lock().push(std::thread::current().id());
                if request[4..6] != SILENT.to_be_bytes() {
                    writer.write_all(&response(&request)).await.unwrap();
                }
            }
        });
    (client, executor.spawn("echo", serving), threads)
}

/// Runs a check as a task of a separate environment.
fn check<F: Future<Output = ()> + Send + 'static>(env: &Env, run: impl FnOnce(Env, Executor) -> F) {
    let executor = env.data_threads(1).unwrap().swap_remove(0);
    let caller = env.separate_equal("caller").unwrap();
    env.block_on(caller.spawn("check", run(caller.clone(), executor))).unwrap();
    env.kill(Duration::from_secs(10));
}

#[test]
fn a_brief_request_is_served_on_the_callers_thread_and_others_are_not() {
    check(&Env::os(&OsOptions::default()).unwrap(), |caller, executor| async move {
        let is_served_here = async |sent: Vec<u8>| {
            let ((mut reader, mut writer), _task, threads) = echo(&caller, &executor);
            writer.write_all(&sent).await.unwrap();
            assert!(frame(&mut reader).await[..] == response(&sent)[..]);
            threads.lock()[0] == std::thread::current().id()
        };
        assert!(is_served_here(request(BRIEF, 1, 10)).await);
        assert!(!is_served_here(request(LONG, 1, 10)).await);
        assert!(!is_served_here(request(BRIEF, 1, 100_000)).await);
    });
}

#[test]
fn pipelined_requests_keep_their_order_while_the_server_moves() {
    for env in [Env::os(&OsOptions::default()).unwrap(), Env::sim(1)] {
        check(&env, |caller, executor| async move {
            let ((mut reader, mut writer), _task, _) = echo(&caller, &executor);
            let random = env::Random::seeded(1);
            let next = |id| request(random.below(3) as u16, id, 1 << random.below(17));
            let mut all: Vec<_> = (0..500).map(next).collect();
            all.push(request(BRIEF, 500, 0));
            let writing = async {
                for (index, sent) in all.iter().enumerate() {
                    writer.write_all(sent).await.unwrap();
                    if index % 7 == 0 {
                        tokio::task::yield_now().await;
                    }
                }
            };
            let reading = async {
                for sent in all.iter().filter(|sent| sent[4..6] != SILENT.to_be_bytes()) {
                    assert!(frame(&mut reader).await[..] == response(sent)[..]);
                }
            };
            tokio::join!(biased; writing, reading);
        });
    }
}

#[test]
fn either_side_can_end_the_connection() {
    check(&Env::sim(1), |caller, executor| async move {
        let ((reader, mut writer), task, threads) = echo(&caller, &executor);
        writer.write_all(&request(SILENT, 1, 0)).await.unwrap();
        drop((reader, writer));
        task.await.unwrap();
        assert_eq!(threads.lock().len(), 1);

        let ((mut reader, mut writer), task, threads) = echo(&caller, &executor);
        task.abort();
        assert!(frame(&mut reader).await.is_empty());
        assert!(writer.write_all(&request(BRIEF, 1, 0)).await.is_err());
        assert_eq!(Arc::strong_count(&threads), 1);
    });
}

#[test]
fn a_connection_returns_to_the_caller_only_when_that_is_safe() {
    let env = Env::sim(1);
    let start = env.block_on(async { env.now() });
    let mut placement = Placement::new(true, brief());
    let place_at = |placement: &mut Placement, seconds| {
        placement.requested(&request(BRIEF, 9, 0), start + Duration::from_secs(seconds), true);
        placement.place()
    };
    placement.requested(&request(LONG, 1, 0), start, true);
    placement.answered(&response(&request(BRIEF, 0, 0)));
    assert_eq!(place_at(&mut placement, 1), Place::DataThread);
    placement.answered(&response(&request(LONG, 1, 0)));
    assert_eq!(place_at(&mut placement, 1), Place::Caller);

    placement.polled(start, start, true);
    assert_eq!(place_at(&mut placement, 9), Place::DataThread);
    assert_eq!(place_at(&mut placement, 10), Place::Caller);
    placement.reading_file(1 << 20, start + Duration::from_secs(10));
    assert_eq!(place_at(&mut placement, 10), Place::DataThread);

    assert_eq!(place_at(&mut Placement::new(false, brief()), 0), Place::DataThread);
}

#[test]
fn a_frame_is_assembled_from_any_pieces() {
    let stream = [request(BRIEF, 1, 3), request(BRIEF, 2, 0)].concat();
    for size in 1..stream.len() {
        let (mut assembly, mut frames, mut done) = (Assembly::default(), Vec::new(), 0);
        while done < stream.len() {
            let pieces: Vec<_> = stream[done..].chunks(size).take(2).map(IoSlice::new).collect();
            done += assembly.write(&pieces).unwrap();
            frames.extend(assembly.take().map(Vec::from));
        }
        assert_eq!(frames, [request(BRIEF, 1, 3), request(BRIEF, 2, 0)]);
    }
    assert!(Assembly::default().write(&[IoSlice::new(&[0xff; 4])]).is_err());
}
