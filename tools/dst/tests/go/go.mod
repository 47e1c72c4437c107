// Ordinary tests, good and bad, for the tests of `dst test`.
module example.com/suite

go 1.18
