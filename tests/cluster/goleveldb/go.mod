module larder/tests/goleveldb

go 1.27

require github.com/syndtr/goleveldb v1.0.0

require github.com/golang/snappy v1.0.0 // indirect
