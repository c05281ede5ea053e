//! The clients of an agent: DNS and HTTP.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::Outcome;
use crate::mirror::{self, Mirror};
use crate::population::{LARGE_SERVICE, service};

const QUESTIONS_PER_SECOND: u32 = 100;
const TIMEOUT: Duration = Duration::from_secs(30);
/// Record types and response codes of DNS.
const A: u8 = 1;
const SRV: u8 = 33;
const NO_ERROR: u8 = 0;
const NO_SUCH_NAME: u8 = 3;

/// Returns the sorted times of the answers. Each counts from when its question was due, if the
/// previous answer has delayed it.
pub(crate) fn ask(server: SocketAddr, mirror: &Mirror, seconds: u32) -> Outcome<Vec<Duration>> {
    let (socket, mut times, mut due) = (connect(server)?, Vec::new(), Instant::now());
    let mut empty = 0;
    for number in 0..seconds * QUESTIONS_PER_SECOND {
        let name = match number / 2 % 10 {
            0 => format!("{LARGE_SERVICE}.service"),
            1 => format!("{}.node", mirror::name(mirror.address(number * 10).ip())),
            2 => "misspelled.node".to_owned(),
            3 => format!("production.{}.service", service(number)),
            _ => format!("{}.service", service(number)),
        };
        due += Duration::from_secs(1) / QUESTIONS_PER_SECOND;
        if let Some(pause) = due.checked_duration_since(Instant::now()) {
            sleep(pause);
            due = Instant::now();
        }
        let records = exchange(&socket, &name, [A, SRV][number as usize % 2])?;
        times.push(due.elapsed());
        empty += usize::from(records == 0 && name.ends_with(".service"));
    }
    // In a small cluster, all instances of a service can fail.
    if empty > times.len() / 100 {
        return Err(format!("{empty} answers for services have no record").into());
    }
    times.sort();
    Ok(times)
}

pub(crate) fn ask_once(server: SocketAddr) -> Outcome {
    exchange(&connect(server)?, &format!("{LARGE_SERVICE}.service"), A).map(drop)
}

fn connect(server: SocketAddr) -> Outcome<UdpSocket> {
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    socket.connect(server)?;
    Ok(socket)
}

/// Asks one question, and accepts 4,096 bytes. Returns the number of records in the answer.
fn exchange(socket: &UdpSocket, name: &str, kind: u8) -> Outcome<u16> {
    let mut question = vec![0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 1];
    for label in name.split('.').chain(["swim", ""]) {
        question.push(label.len() as u8);
        question.extend(label.bytes());
    }
    question.extend([0, kind, 0, 1, 0, 0, 41, 16, 0, 0, 0, 0, 0, 0, 0]);
    socket.send(&question)?;
    let mut answer = [0; 4_096];
    socket.recv(&mut answer)?;
    match answer[3] & 15 {
        NO_ERROR => Ok(u16::from_be_bytes([answer[6], answer[7]])),
        NO_SUCH_NAME if !name.starts_with(LARGE_SERVICE) => Ok(0),
        code => Err(format!("the answer for {name} has the code {code}").into()),
    }
}

/// Returns a response with its headers.
pub(crate) fn get(server: SocketAddr, path: &str) -> Outcome<String> {
    let (mut stream, mut response) = (TcpStream::connect(server)?, String::new());
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {server}\r\n\r\n").as_bytes())?;
    stream.read_to_string(&mut response)?;
    match field(&response, "HTTP/1.0")? {
        "200" => Ok(response),
        status => Err(format!("GET {path} has the status {status}").into()),
    }
}

/// Repeats a blocking query of Consul's API for a time.
pub(crate) fn follow(server: SocketAddr, path: &str, time: Duration) -> Outcome {
    let (end, mut index) = (Instant::now() + time, "0".to_owned());
    while Instant::now() < end {
        let response = get(server, &format!("{path}&index={index}&wait=3s"))?;
        index = field(&response, "x-consul-index:")?.to_owned();
    }
    Ok(())
}

/// Returns the next word in the line that begins with `label`.
pub(crate) fn field<'a>(text: &'a str, label: &str) -> Outcome<&'a str> {
    let word = text.lines().find_map(|line| line.strip_prefix(label)?.split_whitespace().next());
    Ok(word.ok_or_else(|| format!("no line begins with {label:?}"))?)
}
