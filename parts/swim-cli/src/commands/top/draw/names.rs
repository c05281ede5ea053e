//! Fits names into a narrow column, and keeps the parts in which they differ.

use ratatui::text::Span;

/// Characters around a difference that come before all others, to show its word.
const CONTEXT: usize = 2;

/// Returns the names with at most this width. An ellipsis stands for each part that is left out.
pub(super) fn fit(names: &[String], width: usize) -> Vec<String> {
    names.iter().map(|name| fit_one(name, names, width)).collect()
}

fn fit_one(name: &str, others: &[String], width: usize) -> String {
    let fits = |text: &str| Span::raw(text).width() <= width;
    if fits(name) {
        return name.to_owned();
    }
    let chars: Vec<char> = name.chars().collect();
    let shared = |other: &String| other.chars().zip(&chars).take_while(|(a, b)| a == *b).count();
    let differences: Vec<usize> = others.iter().filter(|it| *it != name).map(shared).collect();
    // After the differences, both ends of the name get the same room.
    let rank = |at: &usize| match differences.iter().map(|it| it.abs_diff(*at)).min() {
        Some(distance @ ..=CONTEXT) => distance,
        _ => CONTEXT + 1 + (*at).min(chars.len() - at),
    };
    let mut order: Vec<usize> = (0..chars.len()).collect();
    order.sort_by_cached_key(rank);
    let (mut is_kept, mut shown) = (vec![false; chars.len()], String::new());
    for at in order {
        is_kept[at] = true;
        let longer = with_ellipses(&chars, &is_kept);
        if !fits(&longer) {
            break;
        }
        shown = longer;
    }
    shown
}

fn with_ellipses(chars: &[char], is_kept: &[bool]) -> String {
    let mut text = String::new();
    for (at, char) in chars.iter().enumerate() {
        if is_kept[at] {
            text.push(*char);
        } else if at == 0 || is_kept[at - 1] {
            text.push('\u{2026}');
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn long_names_stay_distinct() {
        for pattern in [
            "production-eu-central-1-storefront-worker-AB",
            "production-eu-central-A-storefront-worker-B.compute.internal",
            "本番環境の東京リージョンの店舗サーバーA号機のB番",
        ] {
            let name = |(a, b)| pattern.replace('A', a).replace('B', b);
            let names = [("1", "1"), ("1", "2"), ("2", "1"), ("2", "2"), ("2", "22")].map(name);
            let shown = BTreeSet::from_iter(fit(&names, 17));
            assert_eq!(shown.len(), names.len(), "{shown:?}");
            assert!(shown.iter().all(|it| (15..=17).contains(&Span::raw(it).width())), "{shown:?}");
        }
    }
}
