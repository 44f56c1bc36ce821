/* This file defines larder's release version. */
#pragma once

/* The version appears in --version, the Server header and /admin/health. The package, the image and
 * the chart get it through tools/package/version.sh. The disk and index formats have their own
 * version numbers; see larder-files(5). */
#define LARDER_VERSION "1.9.0"
