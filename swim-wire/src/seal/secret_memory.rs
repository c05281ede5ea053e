//! Overwrites the memory that has held a cipher.
//!
//! The libraries cannot do that alone. `ring` overwrites nothing. And each move of a cipher leaves a
//! copy on the stack, and takes along whatever its unused bytes have held before.

use zeroize::Zeroize as _;

use super::cipher::Cipher;

/// Calls a function that derives a cipher, and then overwrites the stack that the call has used.
pub(super) fn then_clear_stack<R>(work: impl FnOnce() -> R) -> R {
    #[inline(never)]
    fn in_own_frame<R>(work: impl FnOnce() -> R) -> R {
        work()
    }
    let result = in_own_frame(work);
    // An optimized build needs about 6 KiB.
    zeroize::zeroize_stack::<{ 8 << 10 }>();
    result
}

/// A cipher on the heap, whose whole place is overwritten on drop. Unlike a `Box`, a `Vec` allows
/// that without `unsafe`.
pub(super) struct KeptCipher(Vec<Cipher>);

impl KeptCipher {
    pub(super) fn new(cipher: Cipher) -> Self {
        Self(vec![cipher])
    }

    pub(super) fn get(&self) -> &Cipher {
        &self.0[0]
    }

    /// Reuses the place.
    pub(super) fn replace(&mut self, cipher: Cipher) {
        self.0[0] = cipher;
    }

    fn clear(&mut self) {
        self.0.clear();
        self.0.spare_capacity_mut().zeroize();
    }
}

impl Drop for KeptCipher {
    fn drop(&mut self) {
        self.clear();
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::super::cipher::Algorithm;
    use super::*;

    #[test]
    fn whole_place_of_a_cipher_is_overwritten() {
        let Ok(memory) = std::fs::File::open("/proc/self/mem") else {
            return println!("SKIPPED: the process cannot read its own memory");
        };
        let is_blank = |kept: &KeptCipher| {
            let mut bytes = [0; size_of::<Cipher>()];
            memory.read_exact_at(&mut bytes, kept.0.as_ptr().expose_provenance() as u64).unwrap();
            bytes.iter().all(|byte| *byte == 0)
        };
        for algorithm in Algorithm::ALL {
            let mut kept = KeptCipher::new(Cipher::new(algorithm, &[7; 32]));
            assert!(!is_blank(&kept));
            kept.clear();
            assert!(is_blank(&kept), "{algorithm}");
        }
    }
}
