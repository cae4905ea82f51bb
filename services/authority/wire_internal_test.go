package authority

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
)

// Every field of a report survives the conversion to protobuf and back.
func TestReportRoundTrip(t *testing.T) {
	var report resources.Report

	fill(t, reflect.ValueOf(&report).Elem())
	require.Equal(t, report, reportFromWire(reportToWire(report)))
}

// fill sets every field to a non-zero value.
func fill(t *testing.T, v reflect.Value) {
	t.Helper()

	if v.Type() == reflect.TypeFor[time.Time]() {
		v.Set(reflect.ValueOf(time.Unix(7, 0).UTC()))

		return
	}

	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			fill(t, v.Field(i))
		}
	case reflect.String:
		v.SetString("text")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int64:
		v.SetInt(7)
	case reflect.Uint64:
		v.SetUint(7)
	case reflect.Float64:
		v.SetFloat(7.5)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(t, v.Index(0))
	case reflect.Map:
		element := reflect.New(v.Type().Elem()).Elem()
		fill(t, element)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("key"), element)
	default:
		require.Failf(t, "unsupported field kind", "%s", v.Type())
	}
}
