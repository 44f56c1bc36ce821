/* An index that replaces a lost index must continue above the lost index's sequence numbers. This
 * limit gives it a safe start even if the clock is slow. */
#pragma once

/* Each disk records a sequence number of the index that owns it (owner.h). The lost index is
 * assumed to have made at most this many changes after the highest number on any disk. */
enum { SEQUENCE_UNREPORTED_MAX = 1 << 24 };
