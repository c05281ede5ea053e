//! Tests with torn, damaged and failed writes.

use std::fs;

use super::*;

fn open(place: &Path) -> KeyFile {
    KeyFile::read(DataDir::default(), KeyFile::path_in(place)).unwrap()
}

/// An empty value stands for a removal.
fn changes(pairs: &[(&str, &[u8])]) -> Changes {
    let value = |value: &[u8]| (!value.is_empty()).then(|| value.to_vec());
    pairs.iter().map(|(key, it)| ((*key).to_owned(), value(it))).collect()
}

#[test]
fn torn_write_is_lost_as_a_whole() {
    let place = tempfile::tempdir().unwrap();
    let mut file = open(place.path());
    file.write(changes(&[("kept", b"1"), ("removed", b"2")])).unwrap();
    let (before, confirmed) = (file.keys.clone(), file.length as usize);
    // The frames in this value must not count when the frame around them is torn.
    let forged = [encode(&changes(&[("forged", b"3")])), (0..=255).collect()].concat();
    file.write(changes(&[("new", b"4"), ("removed", b""), ("value", &forged)])).unwrap();
    assert_eq!(open(place.path()).keys, file.keys);
    let mut whole = fs::read(&file.path).unwrap();
    // A write is recorded only after its sync.
    let start = start_of_file(confirmed as u64);
    whole[..start.len()].copy_from_slice(&start);
    for end in confirmed..whole.len() {
        fs::write(&file.path, &whole[..end]).unwrap();
        assert_eq!(open(place.path()).keys, before, "cut at {end}");
    }
    fs::write(&file.path, &whole).unwrap();
    assert_eq!(open(place.path()).keys, file.keys, "only the record of the write is lost");
    fs::write(&file.path, &whole[..whole.len() - 1]).unwrap();
    open(place.path()).write(changes(&[("later", b"5")])).unwrap();
    assert!(!place.path().join("kv.damaged").exists());
    assert_eq!(Vec::from_iter(open(place.path()).keys.into_keys()), ["kept", "later", "removed"]);
}

#[test]
fn last_write_with_a_gap_is_lost_whole() {
    let place = tempfile::tempdir().unwrap();
    let mut file = open(place.path());
    file.write(changes(&[("a", b"old"), ("b", b"old"), ("c", b"old")])).unwrap();
    let (before, confirmed) = (file.keys.clone(), file.length as usize);
    file.write(changes(&[("a", b"new"), ("b", b""), ("c", b"new"), ("d", b"new")])).unwrap();
    let whole = fs::read(&file.path).unwrap();
    for start in confirmed..whole.len() {
        for length in [4, 16, 40] {
            let mut bytes = whole.clone();
            bytes[start..whole.len().min(start + length)].fill(0);
            fs::write(&file.path, &bytes).unwrap();
            assert_eq!(open(place.path()).keys, before, "{length} zeros at {start}");
        }
    }
}

#[test]
fn damage_costs_one_key_and_is_kept() {
    let place = tempfile::tempdir().unwrap();
    let mut file = open(place.path());
    file.write(changes(&[("a", b"1"), ("b", b"2")])).unwrap();
    let end = file.length as usize;
    file.write(changes(&[("c", b"3")])).unwrap();
    let whole = fs::read(&file.path).unwrap();
    for at in 0..end {
        let mut bytes = whole.clone();
        bytes[at] ^= 1;
        fs::write(&file.path, &bytes).unwrap();
        let is_in_a_key = at >= file.compact as usize;
        assert_eq!(open(place.path()).keys.len(), if is_in_a_key { 2 } else { 3 }, "{at}");
        assert_eq!(fs::read(place.path().join("kv.damaged")).unwrap(), bytes);
    }
}

#[test]
fn lost_end_is_damage_and_is_kept() {
    let place = tempfile::tempdir().unwrap();
    let (mut file, copy) = (open(place.path()), place.path().join("kv.damaged"));
    let assert_kept = |path: &Path, bytes: &[u8]| {
        fs::write(path, bytes).unwrap();
        assert!(open(place.path()).keys.len() < 3);
        assert_eq!(fs::read(&copy).unwrap(), bytes);
        fs::remove_file(&copy).unwrap();
    };
    for key in ["a", "b", "c"] {
        file.write(changes(&[(key, b"1")])).unwrap();
    }
    let appended = fs::read(&file.path).unwrap();
    for end in 0..appended.len() {
        assert_kept(&file.path, &[&appended[..end], &vec![0; appended.len() - end]].concat());
        assert_kept(&file.path, &appended[..end]);
    }
    file.distrust();
    file.write(Changes::new()).unwrap();
    let compacted = fs::read(&file.path).unwrap();
    for bytes in [without_length(&compacted), compacted] {
        for end in 0..bytes.len() {
            assert_kept(&file.path, &bytes[..end]);
        }
    }
}

/// Returns the file that release 0.12.0 would have written.
fn without_length(bytes: &[u8]) -> Vec<u8> {
    [HEADER, &bytes[start_of_file(0).len()..]].concat()
}

#[test]
fn converted_line_ends_are_damage() {
    // A payload of ten bytes has a line feed as its length, which then grows beyond the file.
    for value in [&b"12345"[..], b"1", b"one\r\ntwo"] {
        let place = tempfile::tempdir().unwrap();
        let (mut file, copy) = (open(place.path()), place.path().join("kv.damaged"));
        for key in ["a", "b", "c"] {
            file.write(changes(&[(key, value)])).unwrap();
        }
        let whole = fs::read(&file.path).unwrap();
        for bytes in [without_length(&whole), whole] {
            let lines = Vec::from_iter(bytes.split(|byte| *byte == b'\n'));
            let converted = lines.join(&b"\r\n"[..]);
            fs::write(&file.path, &converted).unwrap();
            open(place.path());
            assert_eq!(fs::read(&copy).unwrap(), converted);
            fs::remove_file(&copy).unwrap();
        }
    }
}

#[test]
fn write_takes_disk_in_proportion_to_itself() {
    let place = tempfile::tempdir().unwrap();
    let mut file = open(place.path());
    file.write((0..10_000).map(|key| (key.to_string(), Some(vec![1; 20]))).collect()).unwrap();
    let (mut written, mut longest) = (0, 0);
    for round in 0..50 {
        let before = file.length;
        file.write(changes(&[("large", &[round; 50_000])])).unwrap();
        written += file.length.checked_sub(before).unwrap_or(file.length);
        longest = longest.max(file.length);
    }
    assert!(written < 2 * 50 * 50_000 && longest < 3 * file.compact, "{written} {longest}");
    file.write(changes(&[("large", b"")])).unwrap();
    let before = file.length;
    file.write(changes(&[("7", b"x"), ("8", &[1; 20]), ("absent", b"")])).unwrap();
    assert_eq!(file.length - before, 16);
    assert_eq!(open(place.path()).keys, file.keys);
}

#[test]
fn failed_and_undone_writes_change_nothing() {
    let place = tempfile::tempdir().unwrap();
    let mut file = open(place.path());
    file.write(Changes::new()).unwrap();
    assert!(!file.path.exists());
    file.write(changes(&[("a", b"1")])).unwrap();
    let (before, obstacle) = (file.keys.clone(), place.path().join("kv.state.new"));
    let undo = file.write(changes(&[("a", b""), ("b", b"2")])).unwrap();
    // A directory in place of the new file stops even root.
    fs::create_dir(&obstacle).unwrap();
    file.distrust();
    assert!(!file.write(changes(&[("c", b"3")])).unwrap_err().may_be_stored);
    assert!(file.undo(undo).unwrap_err().may_be_stored);
    fs::remove_dir(obstacle).unwrap();
    file.write(Changes::new()).unwrap();
    assert_eq!((&open(place.path()).keys, &file.keys), (&before, &before));
}

#[test]
fn format_of_the_file_stays() {
    let place = tempfile::tempdir().unwrap();
    let mut file = open(place.path());
    file.write(changes(&[("a", b"1")])).unwrap();
    file.write(changes(&[("a", b""), ("b", b"\xf5\xf6")])).unwrap();
    let golden = b"SWIMKV\x00\x01\xf5\x03\x00\x00\x00\x00\xcd\x8d\x82\x81\xf5\x02\x06\x00\x00\x00\xbf\xa4\xf3\x76\x0a\x01\x61\x12\x01\x31\xf5\x01\x03\x00\x00\x00\x33\x20\x59\xb6\x0a\x01\x61\xf5\x02\x0b\x00\x00\x00\x83\x48\xb8\xfe\x0a\x01\x62\x12\x02\xf6\x00\xf6\x01\x18\x0d";
    let length = b"\xf5\x04\x14\x00\x00\x00\xc3\x4f\x56\x1000000000000000000098";
    assert_eq!(fs::read(&file.path).unwrap(), [&golden[..8], length, &golden[8..]].concat());
    // Release 0.12.0 writes the same file without the length.
    fs::write(&file.path, golden).unwrap();
    assert_eq!(open(place.path()).keys, file.keys);
    assert!(!place.path().join("kv.damaged").exists());
}

#[test]
fn file_of_the_first_release_opens() {
    let place = tempfile::tempdir().unwrap();
    let golden = b"SWIMKV\x00\x01\xf5\x02\x06\x00\x00\x00\xbf\xa4\xf3v\x0a\x01a\x12\x01\x31\xf5\x01\x03\x00\x00\x00\x33\x20Y\xb6\x0a\x01a\xf5\x02\x09\x00\x00\x00h\xaf\xdfP\x0a\x01b\x12\x02\xf6\x00\xf6\x01";
    fs::write(KeyFile::path_in(place.path()), golden).unwrap();
    let mut file = open(place.path());
    assert_eq!(file.keys, [("b".to_owned(), b"\xf5\xf6".to_vec())].into());
    file.write(changes(&[("c", b"1"), ("d", b"2")])).unwrap();
    assert_eq!(Vec::from_iter(open(place.path()).keys.into_keys()), ["b", "c", "d"]);
    assert!(!place.path().join("kv.damaged").exists());
}
