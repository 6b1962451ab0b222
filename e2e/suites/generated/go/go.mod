module example.com/generated

go 1.24

// The generated clients need it.
require gopkg.in/validator.v2 v2.0.1
