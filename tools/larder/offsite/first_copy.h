/* The last step of `larder offsite setup`. */
#pragma once

/* Starts the saved copy, and waits for its first outcome. If it returns false, it has printed
 * why. */
[[nodiscard]] bool offsite_make_first_copy(bool nightly);
