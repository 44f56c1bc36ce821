// Uses the JavaScript SDKs against the S3 port at argv[2], and prints the results as JSON.
const {Client} = require("minio");
const V2 = require("aws-sdk/clients/s3");
const v3 = require("@aws-sdk/client-s3");

const [endpoint, accessKeyId, secretAccessKey] = process.argv.slice(2);
const credentials = {accessKeyId, secretAccessKey}, region = "us-east-1", Bucket = "photos";
const {hostname, port} = new URL(endpoint);
const minio = new Client({endPoint: hostname, port: Number(port), useSSL: false,
                          accessKey: accessKeyId, secretKey: secretAccessKey});
const second = new V2({endpoint, credentials, region, s3ForcePathStyle: true, signatureVersion: "v4"});
// MinIO requires Content-MD5 for DeleteObjects, which the SDK has replaced with a CRC.
const third = new v3.S3({endpoint, credentials, region, forcePathStyle: true});
third.middlewareStack.add(next => args => {
    if ("delete" in args.request.query)
        args.request.headers["content-md5"] =
            require("crypto").createHash("md5").update(args.request.body).digest("base64");
    return next(args);
}, {step: "build"});

const listing = () => minio.listObjectsV2(Bucket, "", true).toArray();

async function keysLeftBy(remove) {
    for (const name of ["a", "folder/b c", "empty"])
        await minio.putObject(Bucket, name, name === "empty" ? "" : name);
    await remove();
    return (await listing()).map(object => object.name);
}

async function uploadByUrl(Key, options) {
    const url = second.getSignedUrl("putObject", {Bucket, Key, ...options});
    const {status} = await fetch(url, {method: "PUT", body: Buffer.from("v")});
    return [status, status === 200 && (await third.headObject({Bucket, Key})).Metadata];
}

async function main() {
    await minio.makeBucket(Bucket);
    console.log(JSON.stringify({
        minio: await keysLeftBy(async () => minio.removeObjects(Bucket, await listing())),
        v3: await keysLeftBy(async () => third.deleteObjects(
            {Bucket, Delete: {Objects: (await third.listObjectsV2({Bucket})).Contents}})),
        acl: await uploadByUrl("acl", {ACL: "public-read"}),
        metadata: await uploadByUrl("metadata", {Metadata: {owner: "Ann B+C"}, Tagging: "a=b"}),
    }));
}

main();
