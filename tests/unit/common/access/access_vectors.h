/* Request heads that botocore, curl 7.88 and curl 8.14 have signed with the access key "K" and the
 * secret key "secret". */
#pragma once

#define SIGNED_AT 1798158708LL

enum {
    V4,
    V4_URL,
    V2,
    V2_URL,
    V4_DATE,
    STREAM,
    CURL7_LIST,
    CURL7_UPLOAD,
    CURL7_FIELDS,
    CURL8_LIST,
    CURL8_UPLOAD,
    CURL8_FIELDS,
    CURL7_DATA,
    CURL8_DATA,
    HEADS
};

static const char *const heads[HEADS] = {
    [V4] = ("GET /b/a%20b//../%C3%A4?prefix=x%20y&a-b=1&a&delimiter=%2F HTTP/1.1\r\n"
            "Host: store:3000\r\n"
            "x-amz-meta-a: 1   2\r\n"
            "x-amz-meta-a: 3\r\n"
            "X-Amz-Date: 20261225T003148Z\r\n"
            "X-Amz-Content-SHA256: "
            "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855\r\n"
            "Authorization: AWS4-HMAC-SHA256 Credential=K/20261225/eu-x-1/s3/aws4_request, "
            "SignedHeaders=host;x-amz-content-sha256;x-amz-date;x-amz-meta-a, "
            "Signature=77dbc5816d2eaffb7cd2133c4468d2830bd5f0b43e03dabc0b814ad9c0c681b6\r\n"),
    [V4_URL] = ("PUT "
                "/b/"
                "k?uploadId=u&partNumber=1&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=K%"
                "2F20261225%2Fr%2Fs3%2Faws4_request&X-Amz-Date=20261225T003148Z&X-Amz-Expires=3600&"
                "X-Amz-SignedHeaders=host&X-Amz-Signature="
                "566a6e72e740cc3187964da949fb8c6d727675f85ede3afc8d7a8f665d0246e5 HTTP/1.1\r\n"
                "Host: store:3000\r\n"),
    [V2] = ("PUT /b?acl HTTP/1.1\r\n"
            "Host: store:3000\r\n"
            "X-Amz-Meta-B: 1  2\r\n"
            "x-amz-acl: private\r\n"
            "Content-Type: a/b\r\n"
            "Date: Fri, 25 Dec 2026 00:31:48 GMT\r\n"
            "Authorization: AWS K:86hOnaWi9AsCa1noCpoEcQW8MHo=\r\n"),
    [V2_URL] = ("GET "
                "/b/"
                "k%20?response-content-type=a%2Fb&AWSAccessKeyId=K&Signature="
                "6wHNTQFvWmYQZ4iKbsEArDwuX6g%3D&x-amz-acl=private&Expires=1798162308 HTTP/1.1\r\n"
                "Host: store:3000\r\n"
                "x-amz-acl: private\r\n"
                "Date: 1798162308\r\n"),
    [V4_DATE] = ("GET /b HTTP/1.1\r\n"
                 "Host: store:3000\r\n"
                 "Date: Fri, 25 Dec 2026 00:31:48 -0000\r\n"
                 "X-Amz-Content-SHA256: "
                 "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855\r\n"
                 "Authorization: AWS4-HMAC-SHA256 Credential=K/20261225/eu-x-1/s3/aws4_request, "
                 "SignedHeaders=date;host;x-amz-content-sha256, "
                 "Signature=7673e23a43ce7280b6d4b4b31780147a0614909a2252441a285fe86778332a44\r\n"),
    [STREAM] =
        ("PUT /b/k HTTP/1.1\r\n"
         "Host: store:3000\r\n"
         "x-amz-trailer: x-amz-checksum-crc32\r\n"
         "x-amz-decoded-content-length: 9\r\n"
         "X-Amz-Date: 20261225T003148Z\r\n"
         "X-Amz-Content-SHA256: STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER\r\n"
         "Authorization: AWS4-HMAC-SHA256 Credential=K/20261225/r/s3/aws4_request, "
         "SignedHeaders=host;x-amz-content-sha256;x-amz-date;x-amz-decoded-content-length;x-amz-"
         "trailer, Signature=f1efad0d99f96a9b7d21a13da4c2f3abbee79127b1ace3c6ef43d79b4ef15ea7\r\n"),
    [CURL7_LIST] =
        ("GET /a?list&start=/b%2fc&limit=2 HTTP/1.1\r\n"
         "Host: store:3000\r\n"
         "Authorization: AWS4-HMAC-SHA256 Credential=K/20261225/us-east-1/s3/aws4_request, "
         "SignedHeaders=host;x-amz-date, "
         "Signature=fdfd9c7174fe3b096967af58d8cc716ea32942d1163652de9deef25f4112eb0b\r\n"
         "X-Amz-Date: 20261225T003130Z\r\n"
         "Accept: */*\r\n"),
    [CURL7_UPLOAD] =
        ("PUT /a%20b+c(%c3%a4) HTTP/1.1\r\n"
         "Host: store:3000\r\n"
         "Authorization: AWS4-HMAC-SHA256 Credential=K/20261225/us-east-1/s3/aws4_request, "
         "SignedHeaders=host;x-amz-date, "
         "Signature=157a582920ad794369339eb1cd3e69d17ee0b6b33334c227b22eaaa7ed6a53bb\r\n"
         "X-Amz-Date: 20261225T003130Z\r\n"
         "Accept: */*\r\n"
         "Content-Length: 5\r\n"
         "Expect: 100-continue\r\n"),
    [CURL7_FIELDS] =
        ("UNLINK /a HTTP/1.1\r\n"
         "Host: store:3000\r\n"
         "Authorization: AWS4-HMAC-SHA256 Credential=K/20261225/us-east-1/s3/aws4_request, "
         "SignedHeaders=content-type;host;x-a-b;x-a;x-amz-date, "
         "Signature=7ccaa9643c9c111ea39472379f59063e06937e1d89e1d22b5cd4160c8f089344\r\n"
         "X-Amz-Date: 20261225T003130Z\r\n"
         "Accept: */*\r\n"
         "X-A: 1\r\n"
         "X-A-B: a   b\r\n"
         "Content-Type: a/b\r\n"),
    [CURL8_LIST] =
        ("GET /a?list&start=/b%2fc&limit=2 HTTP/1.1\r\n"
         "Host: store:3000\r\n"
         "Authorization: AWS4-HMAC-SHA256 Credential=K/20261225/us-east-1/s3/aws4_request, "
         "SignedHeaders=host;x-amz-content-sha256;x-amz-date, "
         "Signature=7687a6501b1c593f8ea5a336c5fe777199c8e6bd59e0553cb9aa388750dd01e3\r\n"
         "X-Amz-Date: 20261225T003131Z\r\n"
         "x-amz-content-sha256: "
         "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855\r\n"
         "Accept: */*\r\n"),
    [CURL8_UPLOAD] =
        ("PUT /a%20b+c(%c3%a4) HTTP/1.1\r\n"
         "Host: store:3000\r\n"
         "Authorization: AWS4-HMAC-SHA256 Credential=K/20261225/us-east-1/s3/aws4_request, "
         "SignedHeaders=host;x-amz-content-sha256;x-amz-date, "
         "Signature=e51f64cf793c5735b95d6e22a8e02ea9507e3aa1c577b35f2ab28e713cf89d47\r\n"
         "X-Amz-Date: 20261225T003131Z\r\n"
         "x-amz-content-sha256: UNSIGNED-PAYLOAD\r\n"
         "Accept: */*\r\n"
         "Content-Length: 5\r\n"),
    [CURL8_FIELDS] =
        ("UNLINK /a HTTP/1.1\r\n"
         "Host: store:3000\r\n"
         "Authorization: AWS4-HMAC-SHA256 Credential=K/20261225/us-east-1/s3/aws4_request, "
         "SignedHeaders=content-type;host;x-a;x-a-b;x-amz-content-sha256;x-amz-date, "
         "Signature=adb481150771496e52cad17dbbb301e595cab326c3877396cba15b634019b717\r\n"
         "X-Amz-Date: 20261225T003131Z\r\n"
         "x-amz-content-sha256: "
         "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855\r\n"
         "Accept: */*\r\n"
         "X-A: 1\r\n"
         "X-A-B: a   b\r\n"
         "Content-Type: a/b\r\n"),
    [CURL7_DATA] =
        ("PUT /a HTTP/1.1\r\n"
         "Host: store:3000\r\n"
         "Authorization: AWS4-HMAC-SHA256 Credential=K/20261225/us-east-1/s3/aws4_request, "
         "SignedHeaders=host;x-amz-content-sha256;x-amz-date, "
         "Signature=4bd82fb79b2c31b1351f10fab96f3a2da42f52b06bb95898898bebb8ff4bfbd9\r\n"
         "X-Amz-Date: 20261225T003130Z\r\n"
         "Accept: */*\r\n"
         "x-amz-content-sha256: UNSIGNED-PAYLOAD\r\n"
         "Content-Length: 1\r\n"
         "Content-Type: application/x-www-form-urlencoded\r\n"),
    [CURL8_DATA] =
        ("PUT /a HTTP/1.1\r\n"
         "Host: store:3000\r\n"
         "Authorization: AWS4-HMAC-SHA256 Credential=K/20261225/us-east-1/s3/aws4_request, "
         "SignedHeaders=host;x-amz-content-sha256;x-amz-date, "
         "Signature=50310f49d8f44942c2995af609325764406369b7f1828cfd1b4623a27c5098a4\r\n"
         "X-Amz-Date: 20261225T003131Z\r\n"
         "x-amz-content-sha256: "
         "2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881\r\n"
         "Accept: */*\r\n"
         "Content-Length: 1\r\n"
         "Content-Type: application/x-www-form-urlencoded\r\n"),
};

static const char curl7_signed_data[] =
    "PUT /a HTTP/1.1\r\n"
    "Host: store:3000\r\n"
    "Authorization: AWS4-HMAC-SHA256 Credential=K/20261225/us-east-1/s3/aws4_request, "
    "SignedHeaders=host;x-amz-date, "
    "Signature=8bdd6a767bdd687715c1ed27b39aacb02fc199d4f4fb5e42b682259c1907cde6\r\n"
    "X-Amz-Date: 20261225T003130Z\r\n"
    "Accept: */*\r\n"
    "Content-Length: 1\r\n"
    "Content-Type: application/x-www-form-urlencoded\r\n";

static const char stream_body[] =
    "4;chunk-signature=35109da464123b8b0c236f0a631ba3f19048fec5d6854dc402ee4d4105cd1ea3\r\n"
    "1234\r\n"
    "5;chunk-signature=745cd138ccdf1c4cb38aceaa08c2833a3209a485e50897e84907a6dce7c7cc5e\r\n"
    "56789\r\n"
    "0;chunk-signature=9bf964b8fac293c6278a97e7f21fd9f9b3b7a434f20d4cad313b6f3be32d65a5\r\n"
    "x-amz-checksum-crc32:y/Q5Jg==\n"
    "\r\n"
    "x-amz-trailer-signature:781d23d40b78ccfcd8c3a8dfdb4a3a625aa76970438cd3669271cb6427e5fdf9\r\n"
    "\r\n";
