// Uses the store through AWS's SDK for JavaScript v3. test_sdks.py describes the steps.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { GetObjectCommand, PutObjectCommand, S3, paginateListObjectsV2 } = require("@aws-sdk/client-s3");
const { Upload } = require("@aws-sdk/lib-storage");
const { getSignedUrl } = require("@aws-sdk/s3-request-presigner");

const Bucket = "bucket", ODD = "odd/a b+c%20&ü";
const small = fs.readFileSync("small");

function expectBytes(what, actual, expected) {
  assert.ok(expected.equals(new Uint8Array(actual)), `${what} is wrong`);
}

async function read(s3, Key, Range) {
  return (await s3.getObject({ Bucket, Key, Range })).Body.transformToByteArray();
}

async function objects(s3) {
  const Metadata = { colour: "blue" };
  await s3.createBucket({ Bucket });
  const Body = fs.createReadStream("small");
  await s3.putObject({ Bucket, Key: "small", Body, ContentType: "text/x-test", Metadata });
  await s3.putObject({ Bucket, Key: "empty", Body: "" });
  const head = await s3.headObject({ Bucket, Key: "small" });
  assert.equal(head.ContentLength, small.length);
  assert.deepEqual(head.Metadata, Metadata);
  expectBytes("small", await read(s3, "small"), small);
  expectBytes("empty", await read(s3, "empty"), Buffer.alloc(0));
  expectBytes("the range", await read(s3, "small", "bytes=10-19"), small.subarray(10, 20));
}

async function copiesAndListings(s3) {
  for (const [source, Key] of [["small", ODD], [ODD, "copy"]]) {
    await s3.copyObject({ Bucket, Key, CopySource: `${Bucket}/${encodeURIComponent(source)}` });
  }
  const listed = [];
  for await (const page of paginateListObjectsV2({ client: s3, pageSize: 2 }, { Bucket, Delimiter: "/" })) {
    listed.push(...(page.Contents ?? []).map((object) => object.Key));
    listed.push(...(page.CommonPrefixes ?? []).map((prefix) => prefix.Prefix));
  }
  assert.deepEqual(listed, ["copy", "empty", "small", "odd/"]);
  assert.equal((await s3.listObjectsV2({ Bucket, Prefix: "odd/" })).Contents[0].Key, ODD);
}

async function deletes(s3) {
  for (const Key of ["gone/1", "gone/2"]) {
    await s3.putObject({ Bucket, Key, Body: "gone" });
  }
  await s3.deleteObject({ Bucket, Key: "gone/1" });
  await s3.deleteObjects({ Bucket, Delete: { Objects: [{ Key: "gone/2" }] } });
  await assert.rejects(read(s3, "gone/1"), { name: "NoSuchKey" });
}

async function presignedUrls(s3) {
  const put = await getSignedUrl(s3, new PutObjectCommand({ Bucket, Key: "presigned" }));
  assert.equal(await (await fetch(put, { method: "PUT", body: small })).text(), "");
  const get = await getSignedUrl(s3, new GetObjectCommand({ Bucket, Key: "presigned" }));
  expectBytes("the presigned GET", await (await fetch(get)).arrayBuffer(), small);
}

// lib-storage manages only uploads.
async function transfers(s3) {
  const params = { Bucket, Key: "large", Body: fs.createReadStream("large") };
  await new Upload({ client: s3, params }).done();
  expectBytes("the download of large", await read(s3, "large"), fs.readFileSync("large"));
}

async function keyedTransfers(s3, SSECustomerKey) {
  const object = { Bucket, Key: "keyed", SSECustomerAlgorithm: "AES256", SSECustomerKey };
  const Body = fs.readFileSync("large");
  const upload = (condition) => new Upload({ client: s3, params: { ...object, ...condition, Body } }).done();

  const first = await upload({ IfNoneMatch: "*" });
  await assert.rejects(upload({ IfNoneMatch: "*" }), { name: "PreconditionFailed" });
  const second = await upload({ IfMatch: first.ETag });

  const response = await s3.getObject({ ...object, IfMatch: second.ETag });
  expectBytes("the download", await response.Body.transformToByteArray(), Body);
}

async function encryptedTransfers(s3) {
  for (const Key of ["small", "large"]) {
    const params = { Bucket, Key, Body: fs.createReadStream(Key), ServerSideEncryption: "AES256" };
    await new Upload({ client: s3, params }).done();
    expectBytes(`the download of ${Key}`, await read(s3, Key), fs.readFileSync(Key));
  }
}

async function main(endpoint, region, accessKeyId, secretAccessKey, encryptionKey) {
  const s3 = new S3({ endpoint, region, credentials: { accessKeyId, secretAccessKey } });
  if (encryptionKey === "AES256") {
    await encryptedTransfers(s3);
    return;
  }
  if (encryptionKey) {
    await keyedTransfers(s3, encryptionKey);
    return;
  }

  await objects(s3);
  await copiesAndListings(s3);
  await deletes(s3);
  await presignedUrls(s3);
  await transfers(s3);
}

main(...process.argv.slice(2));
