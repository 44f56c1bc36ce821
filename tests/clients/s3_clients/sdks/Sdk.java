// Uses the store through AWS's SDK for Java v2 and through Apache Iceberg. test_sdks.py describes the steps.
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletionException;
import org.apache.iceberg.aws.s3.S3FileIO;
import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.auth.credentials.StaticCredentialsProvider;
import software.amazon.awssdk.core.async.AsyncRequestBody;
import software.amazon.awssdk.core.async.AsyncResponseTransformer;
import software.amazon.awssdk.core.sync.RequestBody;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.s3.S3AsyncClient;
import software.amazon.awssdk.services.s3.S3BaseClientBuilder;
import software.amazon.awssdk.services.s3.S3Client;
import software.amazon.awssdk.services.s3.model.GetObjectRequest;
import software.amazon.awssdk.services.s3.model.NoSuchKeyException;
import software.amazon.awssdk.services.s3.model.ObjectIdentifier;
import software.amazon.awssdk.services.s3.model.PutObjectRequest;
import software.amazon.awssdk.services.s3.model.S3Exception;
import software.amazon.awssdk.services.s3.presigner.S3Presigner;
import software.amazon.awssdk.transfer.s3.S3TransferManager;

public class Sdk {
    static final String BUCKET = "bucket", ODD = "odd/a b+c%20&\u00fc";
    static final Path SMALL = Path.of("small"), LARGE = Path.of("large");
    static URI endpoint;
    static Region region;
    static StaticCredentialsProvider credentials;
    static byte[] small, large;

    static void expect(String what, Object actual, Object expected) {
        if (!Objects.deepEquals(actual, expected)) {
            throw new AssertionError(what + " is wrong: " + actual);
        }
    }

    static <B extends S3BaseClientBuilder<B, ?>> B configured(B builder) {
        return builder.endpointOverride(endpoint).region(region).credentialsProvider(credentials);
    }

    static void objects(S3Client s3) {
        s3.createBucket(r -> r.bucket(BUCKET));
        s3.putObject(r -> r.bucket(BUCKET).key("small").contentType("text/x-test")
                .metadata(Map.of("colour", "blue")), SMALL);
        s3.putObject(r -> r.bucket(BUCKET).key("empty"), RequestBody.empty());
        var head = s3.headObject(r -> r.bucket(BUCKET).key("small"));
        expect("the size", head.contentLength(), (long) small.length);
        expect("the metadata", head.metadata(), Map.of("colour", "blue"));
        expect("small", s3.getObjectAsBytes(r -> r.bucket(BUCKET).key("small")).asByteArray(), small);
        expect("empty", s3.getObjectAsBytes(r -> r.bucket(BUCKET).key("empty")).asByteArray(), new byte[0]);
        var range = s3.getObjectAsBytes(r -> r.bucket(BUCKET).key("small").range("bytes=10-19"));
        expect("the range", range.asByteArray(), Arrays.copyOfRange(small, 10, 20));
    }

    static void copiesAndListings(S3Client s3) {
        for (var names : List.of(List.of("small", ODD), List.of(ODD, "copy"))) {
            s3.copyObject(r -> r.sourceBucket(BUCKET).sourceKey(names.get(0))
                    .destinationBucket(BUCKET).destinationKey(names.get(1)));
        }
        var listed = new ArrayList<String>();
        for (var page : s3.listObjectsV2Paginator(r -> r.bucket(BUCKET).delimiter("/").maxKeys(2))) {
            page.contents().forEach(object -> listed.add(object.key()));
            page.commonPrefixes().forEach(prefix -> listed.add(prefix.prefix()));
        }
        expect("the listing", listed, List.of("copy", "empty", "small", "odd/"));
        var odd = s3.listObjectsV2(r -> r.bucket(BUCKET).prefix("odd/"));
        expect("the odd key", odd.contents().get(0).key(), ODD);
    }

    static void deletes(S3Client s3) {
        for (var key : List.of("gone/1", "gone/2")) {
            s3.putObject(r -> r.bucket(BUCKET).key(key), RequestBody.fromString("gone"));
        }
        s3.deleteObject(r -> r.bucket(BUCKET).key("gone/1"));
        var second = ObjectIdentifier.builder().key("gone/2").build();
        s3.deleteObjects(r -> r.bucket(BUCKET).delete(delete -> delete.objects(second)));
        try {
            s3.getObjectAsBytes(r -> r.bucket(BUCKET).key("gone/1"));
            throw new AssertionError("a deleted object can be read");
        } catch (NoSuchKeyException expected) {
            expect("the status", expected.statusCode(), 404);
        }
    }

    static void presignedUrls() throws Exception {
        var http = HttpClient.newHttpClient();
        var lifetime = Duration.ofMinutes(10);
        try (var presigner = S3Presigner.builder().endpointOverride(endpoint).region(region)
                .credentialsProvider(credentials).build()) {
            var put = presigner.presignPutObject(p -> p.signatureDuration(lifetime)
                    .putObjectRequest(r -> r.bucket(BUCKET).key("presigned"))).url().toURI();
            var upload = HttpRequest.newBuilder(put).PUT(HttpRequest.BodyPublishers.ofFile(SMALL)).build();
            expect("the presigned PUT", http.send(upload, BodyHandlers.ofString()).body(), "");
            var get = presigner.presignGetObject(p -> p.signatureDuration(lifetime)
                    .getObjectRequest(r -> r.bucket(BUCKET).key("presigned"))).url().toURI();
            var response = http.send(HttpRequest.newBuilder(get).build(), BodyHandlers.ofByteArray());
            expect("the presigned GET", response.body(), small);
        }
    }

    // S3TransferManager.create() builds one of these two clients too, but it accepts no endpoint.
    static S3AsyncClient multipartClient() {
        return configured(S3AsyncClient.builder()).multipartEnabled(true).build();
    }

    // The CRT client has no option for the test's CA.
    static S3AsyncClient crtClient() {
        return S3AsyncClient.crtBuilder().endpointOverride(endpoint).region(region)
                .credentialsProvider(credentials).httpConfiguration(h -> h.trustAllCertificatesEnabled(true))
                .build();
    }

    static void expectDownload(S3TransferManager manager, GetObjectRequest.Builder request, byte[] expected)
            throws Exception {
        var file = Path.of("downloaded");
        var get = request.bucket(BUCKET).build();
        manager.downloadFile(t -> t.destination(file).getObjectRequest(get)).completionFuture().join();
        expect("the download of " + get.key(), Files.readAllBytes(file), expected);
        Files.delete(file);
    }

    // Returns the ETag.
    static String upload(S3TransferManager manager, PutObjectRequest.Builder request) {
        return manager.uploadFile(t -> t.source(LARGE).putObjectRequest(request.bucket(BUCKET).build()))
                .completionFuture().join().response().eTag();
    }

    static void transfers(S3AsyncClient s3, String name) throws Exception {
        try (s3; var manager = S3TransferManager.builder().s3Client(s3).build()) {
            upload(manager, PutObjectRequest.builder().key(name));
            manager.copy(t -> t.copyObjectRequest(r -> r.sourceBucket(BUCKET).sourceKey(name)
                    .destinationBucket(BUCKET).destinationKey(name + "-copy"))).completionFuture().join();
            for (var object : Map.of(name, large, "small", small, "empty", new byte[0]).entrySet()) {
                expectDownload(manager, GetObjectRequest.builder().key(object.getKey()), object.getValue());
            }
        }
    }

    static void keyedTransfers(S3AsyncClient s3, String name, String key, String md5) throws Exception {
        try (s3; var manager = S3TransferManager.builder().s3Client(s3).build()) {
            var put = PutObjectRequest.builder().key(name)
                    .sseCustomerAlgorithm("AES256").sseCustomerKey(key).sseCustomerKeyMD5(md5).build();
            var first = upload(manager, put.toBuilder().ifNoneMatch("*"));
            try {
                upload(manager, put.toBuilder().ifNoneMatch("*"));
                throw new AssertionError("If-None-Match was ignored");
            } catch (CompletionException expected) {
                expect("the status", ((S3Exception) expected.getCause()).statusCode(), 412);
            }
            var etag = upload(manager, put.toBuilder().ifMatch(first));

            expectDownload(manager, GetObjectRequest.builder().key(name).ifMatch(etag)
                    .sseCustomerAlgorithm("AES256").sseCustomerKey(key).sseCustomerKeyMD5(md5), large);
            manager.copy(t -> t.copyObjectRequest(r -> r.sourceBucket(BUCKET).sourceKey(name)
                    .copySourceIfMatch(etag).copySourceSSECustomerAlgorithm("AES256")
                    .copySourceSSECustomerKey(key).copySourceSSECustomerKeyMD5(md5)
                    .destinationBucket(BUCKET).destinationKey(name + "-copy")
                    .sseCustomerAlgorithm("AES256").sseCustomerKey(key).sseCustomerKeyMD5(md5)))
                    .completionFuture().join();
        }
    }

    static void encryptedTransfers(S3AsyncClient s3) throws Exception {
        try (s3; var manager = S3TransferManager.builder().s3Client(s3).build()) {
            s3.putObject(r -> r.bucket(BUCKET).key("small").serverSideEncryption("AES256"), SMALL).join();
            upload(manager, PutObjectRequest.builder().key("large").serverSideEncryption("AES256"));
            for (var object : Map.of("small", small, "large", large).entrySet()) {
                expectDownload(manager, GetObjectRequest.builder().key(object.getKey()), object.getValue());
            }
        }
    }

    static void asynchronousClient() {
        try (var s3 = configured(S3AsyncClient.builder()).build()) {
            s3.putObject(r -> r.bucket(BUCKET).key("async"), AsyncRequestBody.fromFile(SMALL)).join();
            var body = s3.getObject(r -> r.bucket(BUCKET).key("async"), AsyncResponseTransformer.toBytes());
            expect("async", body.join().asByteArray(), small);
        }
    }

    static void iceberg(String accessKey, String secretKey) throws Exception {
        try (var io = new S3FileIO()) {
            io.initialize(Map.of("s3.endpoint", endpoint.toString(), "client.region", region.id(),
                    "s3.access-key-id", accessKey, "s3.secret-access-key", secretKey));
            for (var file : Map.of("small", small, "large", large).entrySet()) {
                var location = "s3://" + BUCKET + "/iceberg/" + file.getKey();
                var bytes = file.getValue();
                try (var out = io.newOutputFile(location).create()) {
                    out.write(bytes);
                }
                try (var in = io.newInputFile(location).newStream()) {
                    expect(location, in.readAllBytes(), bytes);
                    in.seek(10);
                    expect("the range of " + location, in.readNBytes(10), Arrays.copyOfRange(bytes, 10, 20));
                }
            }
        }
    }

    public static void main(String[] args) throws Exception {
        endpoint = URI.create(args[0]);
        region = Region.of(args[1]);
        credentials = StaticCredentialsProvider.create(AwsBasicCredentials.create(args[2], args[3]));
        small = Files.readAllBytes(SMALL);
        large = Files.readAllBytes(LARGE);
        if (args.length == 5) {
            encryptedTransfers(multipartClient());
            encryptedTransfers(crtClient());
            return;
        }
        if (args.length > 5) {
            keyedTransfers(multipartClient(), "keyed", args[4], args[5]);
            keyedTransfers(crtClient(), "crt", args[4], args[5]);
            return;
        }

        try (var s3 = configured(S3Client.builder()).build()) {
            objects(s3);
            copiesAndListings(s3);
            deletes(s3);
        }
        presignedUrls();
        transfers(multipartClient(), "large");
        transfers(crtClient(), "crt");
        asynchronousClient();
        iceberg(args[2], args[3]);
    }
}
